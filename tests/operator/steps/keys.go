// API keys and the master key.

package steps

import (
	"net/http"
	"strings"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/report"
)

var keySteps = []kind{
	{name: "revoke-key", run: revokeKey, weight: 2, verbs: "keys revoke", overlaps: true},
	{name: "rotate-master-key", run: rotateMasterKey, weight: 4, needs: isEncrypted,
		verbs: "keyring rotate"},
}

func revokeKey(w *world) { w.revoke(w.createKey()) }

func (w *world) createKey() string {
	token := w.keyForLoad(w.load.Name("visitor"))
	w.expectKey(report.VerbsTakeEffect, token, http.StatusOK)
	return token
}

// keyForLoad creates a key that is valid in all tenants of the load.
func (w *world) keyForLoad(name string, flags ...any) string {
	for _, tenant := range load.Tenants {
		flags = append(flags, "--tenant", tenant)
	}
	return w.must("keys create", append(flags, name)...).Out
}

// revoke takes a token of the form ob_ID_SECRET.
func (w *world) revoke(token string) {
	id := strings.Split(token, "_")[1]
	w.await(func() error {
		// A failed attempt may have taken effect.
		err := w.Run("keys revoke", id).Err
		return report.Expect(err == nil || !strings.Contains(w.must("keys list").Out, id), "%v", err)
	})
	w.expectKey(report.KeysRevoked, token, http.StatusUnauthorized)
}

func (w *world) expectKey(check report.Check, token string, status int) {
	request := w.load.ValuesRequest(w.tenant())
	request.Token, request.IsStale = token, true
	for _, request.To = range w.Machines(cluster.Node, cluster.Gateway, cluster.Site) {
		w.Report.Eventually(check, w.answers(request, status))
	}
}

func rotateMasterKey(w *world) {
	w.masterKey++
	w.require(w.SetMasterKeys(w.masterKey, w.masterKey-1))
	for _, m := range append(w.keyringHolders(), w.Desk) {
		w.mustAt(cluster.Place{Machine: m}, "keyring rotate")
	}
	w.require(w.SetMasterKeys(w.masterKey))
}
