// The loss that a command names in its output.

package model

import (
	"regexp"
	"slices"
	"strconv"
	"time"
)

var (
	// The pattern omits 1970, the time of a partition without writes.
	namedTime = regexp.MustCompile(`2\d{3}-\d\d-\d\dT[\d:.]+Z`)
	namedAge  = regexp.MustCompile(`more than (\d{1,6}) seconds ago`)
)

// NamedLoss returns the earliest moment that the output of a restore, a recovery or a promotion
// names. All earlier writes must survive.
func NamedLoss(output string, begun time.Time) time.Time {
	moments := []time.Time{begun}
	for _, text := range namedTime.FindAllString(output, -1) {
		if moment, err := time.Parse(time.RFC3339, text); err == nil {
			moments = append(moments, moment)
		}
	}
	for _, match := range namedAge.FindAllStringSubmatch(output, -1) {
		seconds, _ := strconv.Atoi(match[1])
		// The command rounds the age down.
		moments = append(moments, begun.Add(-time.Duration(seconds+1)*time.Second))
	}
	return slices.MinFunc(moments, time.Time.Compare)
}
