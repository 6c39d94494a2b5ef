// Users write, list and watch rows that only their owner may see.

package load

import (
	"net/http"

	"onebox/operator/cluster"
	"onebox/operator/model"
	"onebox/operator/report"
)

// NotesRequest returns the query with which a user lists notes.
func (l *Load) NotesRequest(tenant, user string) cluster.Request {
	return cluster.Request{Tenant: tenant, Path: "/v1/notes?pageSize=1000", Token: l.Tokens[user]}
}

func (l *Load) addNote(v visit) {
	row := l.newRow(v.tenant, model.Notes)
	l.performAsUser(v, newJob(row, 1, "/v1/notes", cluster.Object{"id": row.Key, "shop": v.tenant}))
}

func (l *Load) listNotes(v visit) {
	request := l.NotesRequest(v.tenant, v.user)
	if site := l.cluster.Any(cluster.Site); site != nil {
		stale := request
		stale.To, stale.IsStale = site, true
		l.checkNotes(l.cluster.SendUntil(v, stale), v.tenant, v.user)
	}
	reply := l.Call(v, request)
	if reply.Status == http.StatusForbidden {
		// This version shows the list only to the staff, to which the administrator belongs.
		v.user = ""
		reply = l.Call(v, l.NotesRequest(v.tenant, v.user))
	}
	l.outcome(v, reply)
	l.checkNotes(reply, v.tenant, v.user)
}

func (l *Load) checkNotes(reply cluster.Reply, tenant, user string) {
	var list struct{ Notes []model.Note }
	if reply.Err() != nil || !l.report.Check(report.RequestsAnswered, reply.Decode(&list)) {
		return
	}
	l.report.Check(report.FieldsKeepMeaning, model.KeepMeaning(list.Notes))
	if user != "" {
		err := model.ArePrivate(list.Notes, tenant, user)
		l.report.Check(report.RowsPrivate, report.Expect(err == nil, "%s: %v", reply.Source, err))
	}
}
