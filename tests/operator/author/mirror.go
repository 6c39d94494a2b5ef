// Compares a mirror, which follows all pushes without a restart, with an export of the tables.

package main

import (
	"cmp"
	"fmt"
	"strings"

	"onebox/operator/cluster"
	"onebox/operator/report"
)

// selections gives one query for each table. hex hides the types, which differ for large numbers.
const selections = `SELECT 'SELECT ' || group_concat(printf('"%w" IS NULL, hex("%w")', c.name, c.name)) ||
  printf(' FROM "%w" WHERE @ ORDER BY ', t.name) || group_concat(printf('"%w" IS NULL, hex("%w")', c.name, c.name))
FROM sqlite_master t, pragma_table_info(t.name) c WHERE t.type = 'table' GROUP BY t.name`

func (e *execution) CompareMirror() (err error) {
	if e.mirror == nil {
		if e.mirror, err = e.NewMachine(cluster.Mirror); err != nil {
			return err
		}
		e.mirror.Settings = []string{"ONEBOX_TOKEN=" + e.Token}
		if err := e.Start(e.mirror); err != nil {
			return err
		}
	}
	exported := e.Path("exported.sqlite")
	result := e.RunAt(cluster.Place{Service: e.active()}, "export", "--tenant", e.tenant, "--out", exported)
	queries, err := cluster.QueryFile(exported, selections)
	if err = cmp.Or(result.Err, err); err != nil {
		return err
	}
	for _, query := range strings.Split(strings.TrimSpace(queries), "\n") {
		want, err := cluster.QueryFile(exported, strings.Replace(query, "@", "true", 1))
		own := strings.Replace(query, "@", fmt.Sprintf("tenant = '%s'", e.tenant), 1)
		err = cmp.Or(err, e.Await(func() error {
			got, err := cluster.QueryFile(e.mirror.Database(), own)
			return report.Expect(err == nil && got == want, "the mirror differs in %s\ngot:\n%s\nwant:\n%s\n%s",
				own, got, want, e.mirror.LastLine())
		}))
		if err != nil {
			return err
		}
	}
	return nil
}
