package losses

import (
	"fmt"
	"testing"
)

func check(t *testing.T, output, want string) {
	t.Helper()
	if got := fmt.Sprint(Read(output)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestFlagNamesTheLosses(t *testing.T) {
	check(t, "  notes   dropped\nit would lose:\n  notes: 3 rows\n  timers:shop.v1.Shop/Bill: a key\n"+
		"To accept this, add --accept-loss=notes,timers:shop.v1.Shop/Bill,events:shop.v1.Put.a",
		"{[{notes 3 rows} {timers:Bill a key} {events:Put.a }] "+
			"--accept-loss=notes,timers:shop.v1.Shop/Bill,events:shop.v1.Put.a}")
}

func TestTextsWithoutNamesGetThem(t *testing.T) {
	check(t, "the push would lose stored data, or more:\n  the rows of table a are deleted\n"+
		"  the code lacks B\nTo accept this, add --accept-loss.",
		"{[{a the rows of table a are deleted} { the code lacks B}] --accept-loss}")
	check(t, "the stored timers of Bill differ. To accept this, add --accept-loss.",
		"{[{timers:Bill the stored timers of Bill differ. To accept this, add --accept-loss.}] "+
			"--accept-loss}")
	check(t, "the rollback would delete the values of a.b; to accept this, add --accept-loss",
		"{[{a.b the rollback would delete the values of a.b;}] --accept-loss}")
}

func TestOtherRefusalsHaveNoLosses(t *testing.T) {
	check(t, "the stored timers of Bill differ. To accept this, add --unchecked.", "{[] }")
}
