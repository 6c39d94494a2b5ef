// Logins of members, and a query in SQL that shows the caller.

package steps

import (
	"net/http"

	"onebox/operator/cluster"
	"onebox/operator/report"
)

var loginSteps = []kind{
	{name: "end-login", run: endLogin, weight: 4, needs: isTypeScript, overlaps: true},
}

func endLogin(w *world) {
	tenant := w.tenant()
	leaving := w.enrol(tenant)
	ended, kept := w.logIn(leaving), w.logIn(w.enrol(tenant))
	watch := w.load.Watch(ended, func(cluster.Reply) {})
	defer watch.Close()
	w.Report.Eventually(report.WatchesFollow, watch.IsCurrent)
	isErased := w.flip()
	if isErased {
		w.post(tenant, "/v1/members:leave", cluster.Object{"id": leaving.id})
	} else {
		w.call(cluster.Request{Tenant: tenant, Path: "/v1/logins:end", Token: ended.Token,
			Body: cluster.Object{}})
	}
	// The steps since then may have moved, rebuilt or restored the earlier logins.
	w.endedLogins = append(w.endedLogins, ended)
	for _, m := range w.Machines(cluster.Node, cluster.Gateway) {
		for _, request := range w.endedLogins {
			request.To = m
			reply := w.Send(request)
			w.Report.Check(report.LoginsEnd, report.Expect(
				reply.IsTemporary() || reply.Status == http.StatusUnauthorized, "%v", reply))
		}
		kept.To = m
		w.Report.Eventually(report.LoginsEnd, w.answers(kept, http.StatusOK))
	}
	w.Report.Eventually(report.WatchesFollow, watch.IsCurrent)
	if isErased && w.HasKeyring() {
		w.eraseWithReceipt(leaving)
	}
}

// logIn returns a request with the token of a new login.
func (w *world) logIn(p person) cluster.Request {
	var credential struct{ Token string }
	w.require(w.post(p.tenant, "/v1/logins", cluster.Object{"id": p.id}).Decode(&credential))
	return cluster.Request{Tenant: p.tenant, Path: "/v1/self", Token: credential.Token}
}
