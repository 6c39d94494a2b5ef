// Watches of a query whose result changes with the data and with the time.

package steps

import (
	"cmp"
	"fmt"
	"time"

	"onebox/operator/cluster"
	"onebox/operator/report"
)

var querySteps = []kind{
	{name: "watch-growth", run: watchGrowth, weight: 2, needs: isTypeScript, overlaps: true},
	{name: "idle", run: idle, weight: 2, needs: isTypeScript},
}

// watchGrowth lets the data of a query grow, at last beyond the limits of a request.
func watchGrowth(w *world) {
	job := w.load.Count(lab)
	request := cluster.Request{Tenant: lab, Path: "/v1/survey?name=" + job.Key}
	watch := w.load.Watch(request, func(cluster.Reply) {})
	defer watch.Close()
	for range 3 {
		w.call(job.Request)
		w.Report.Eventually(report.WatchesFollow, watch.IsCurrent)
	}
}

// idle lets time pass without writes. A query that begins well after a moment must see it pass.
func idle(w *world) {
	w.audit()
	due := time.Now().Add(time.Second)
	path := fmt.Sprint("/v1/survey?dueMs=", due.UnixMilli())
	request := cluster.Request{Tenant: w.tenant(), Path: path}
	watch := w.load.Watch(request, func(cluster.Reply) {})
	defer watch.Close()
	time.Sleep(time.Until(due))
	// A longer wait would end with the renewal of a session, which is a write.
	w.Report.Check(report.ClockAdvances, report.Await(5*time.Second, func() error {
		var survey struct{ IsDue bool }
		err := w.call(request).Decode(&survey)
		return cmp.Or(err, report.Expect(survey.IsDue, "a query is %v behind", time.Since(due)))
	}))
	w.Report.Eventually(report.WatchesFollow, watch.IsCurrent)
}
