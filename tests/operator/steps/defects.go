// A version with a bug meets waiting work. The work must show, delay no other run, and complete
// after a corrected push.

package steps

import (
	"context"
	"fmt"

	"onebox/operator/cluster"
	"onebox/operator/load"
	"onebox/operator/model"
	"onebox/operator/plan"
	"onebox/operator/report"
)

var defectSteps = []kind{
	{name: "push-defect", run: pushDefect, weight: 7, needs: isTypeScript,
		verbs: "timers retry, messages retry"},
}

func pushDefect(w *world) {
	correct := w.edit("code")
	correct.Defect = ""
	defective := w.version
	defective.Defect = plan.Pick(w.random, "throw", "recurse", "loop")
	if !w.push(defective) {
		return
	}
	tenant := w.tenant()
	carrier := plan.Pick(w.random, load.Carriers...)
	cause := fmt.Sprintf("the defect %q in a %s of %s", defective.Defect, carrier, tenant)
	job := w.load.Deferred(tenant, carrier, "-fragile")
	w.load.Perform(context.Background(), job)
	problems := []string{"timerStuck", "outboxStuck", "outsideCallStuck"}
	if carrier == load.ByWorkflow {
		problems = append(problems, "workflowParked")
	}
	w.expectProblem(cause, problems...)

	order := cluster.Object{"id": w.load.Name("order-"), "actions": []model.Action{model.Charge}}
	completes := w.reaches(tenant, w.beginRun(tenant, "/v1/orders", order), "completed")
	w.Report.Eventually(report.StuckWorkIsolated, func() error {
		err := completes()
		return report.Expect(err == nil, "after %s, the unrelated %v", cause, err)
	})

	// A retry before the correction must keep the work, too.
	w.retryStuckWork(tenant)
	w.insistOn(correct)
	w.Report.Eventually(report.WorkEnds, func() error {
		err := w.holds(job.Row, job.Value)()
		if err != nil {
			w.retryStuckWork(tenant)
		}
		return report.Expect(err == nil, "after the correction of %s: %v", cause, err)
	})
}

// retryStuckWork ignores failures, because the cluster can retry the same work at any moment.
func (w *world) retryStuckWork(tenant string) {
	timers, _ := w.load.Timers(tenant)
	for _, timer := range timers {
		if timer.Error != "" {
			w.Run("timers retry", timer.ID, "--tenant", tenant)
		}
	}
	for _, box := range w.outboxes(tenant) {
		if box.Error != "" {
			w.Run("messages retry", box.To, "--tenant", tenant)
		}
	}
	w.Run("workflows retry", "--all", "--tenant", tenant)
}
