// Reads the rows of a node, a mirror or an export with the same SQL.

package load

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"onebox/operator/cluster"
	"onebox/operator/model"
	"onebox/operator/report"
)

// State reads the rows of tenants. With a machine, it reads that machine's own, possibly old rows.
func (l *Load) State(m *cluster.Machine, tenants ...string) (model.State, error) {
	state := model.State{}
	for _, tenant := range tenants {
		body := cluster.Object{"query": l.query("'" + tenant + "'"), "stale": fmt.Sprint(m != nil)}
		request := cluster.Request{To: m, Tenant: tenant, Path: cluster.AdminPath + "sql", Body: body}
		var result struct {
			Rows    [][1]string
			HasMore bool
		}
		if err := l.cluster.Send(request).Decode(&result); err != nil || result.HasMore {
			return nil, cmp.Or(err, errors.New("the rows exceed the limit of a SQL result"))
		}
		for _, row := range result.Rows {
			if err := addRow(state, row[0]); err != nil {
				return nil, err
			}
		}
	}
	return state, nil
}

// StateOfFile reads the rows of Tenants from a SQLite file. The SQL expression owner is the tenant
// of a row.
func (l *Load) StateOfFile(path, owner string) (model.State, error) {
	output, err := cluster.QueryFile(path, l.query(owner))
	if err != nil {
		return nil, err
	}
	state := model.State{}
	for line := range strings.Lines(output) {
		if tenant, _, _ := strings.Cut(line, " "); slices.Contains(Tenants, tenant) {
			err = cmp.Or(err, addRow(state, line))
		}
	}
	return state, err
}

// query returns one statement, so that all tables of a tenant are read at one moment. It omits
// unfinished payments and the ledger's clearing accounts.
func (l *Load) query(tenant string) string {
	var parts []string
	add := func(table, key, value string) {
		parts = append(parts, fmt.Sprintf(
			"select %s || ' %s ' || %s || ' ' || %s from %[2]s where substr(%[3]s, 1, 1) > '@'",
			tenant, table, key, value))
	}
	t := l.cluster.Topology
	if t.HasAccounts() {
		add(model.Accounts, "id", "balance")
		add(model.Transfers, "id", "amount")
		add(model.Sent, "id", "amount")
		add(model.Received, "id", "amount")
	}
	if t.HasPayments() {
		add(model.Counters, "name", "value")
		add(model.Payments, "charge", "amount")
	}
	if t.IsTypeScript() {
		add(model.Notes, "id", "1")
	}
	return strings.Join(parts, " union all ")
}

func addRow(state model.State, line string) error {
	var row model.Row
	var value int64
	_, err := fmt.Sscan(line, &row.Tenant, &row.Table, &row.Key, &value)
	state[row] += value
	return report.Expect(err == nil, "cannot read the row %q: %v", line, err)
}
