// Runs the plans of a batch in parallel.

package report

import "cmp"

// Gather runs the plans 0, 1, 2 and so on while they are wanted, and passes their reports to
// receive, one at a time. After an error, it only waits for the plans that have begun.
func Gather(jobs int, wants func(number int) bool, run func(number int) (*Report, error),
	receive func(*Report) error) (err error) {
	type outcome struct {
		report *Report
		err    error
	}
	outcomes := make(chan outcome)
	for begun, ended := 0, 0; ; ended++ {
		for ; err == nil && begun-ended < jobs && wants(begun); begun++ {
			go func(number int) {
				result, err := run(number)
				outcomes <- outcome{result, err}
			}(begun)
		}
		if begun == ended {
			return err
		}
		next := <-outcomes
		if err = cmp.Or(err, next.err); err == nil {
			err = receive(next.report)
		}
	}
}
