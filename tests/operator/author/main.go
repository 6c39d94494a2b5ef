// The random author writes, calls and edits random TypeScript services, and compares them with a
// model. README.md is its manual. This file reads the command line.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"time"

	"onebox/operator/author/forms"
)

type options struct {
	binaries, planFile, out  string
	seed                     uint64
	plans, jobs              int
	mix                      forms.Mix
	budget, shrink, patience time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.binaries, "binaries", "", "`folder` with onebox and onebox-server")
	flag.Uint64Var(&o.seed, "seed", 0, "first seed (default: random)")
	flag.IntVar(&o.plans, "plans", 0, "number of plans (default: 1, or all that fit into the budget)")
	flag.IntVar(&o.jobs, "jobs", 1, "plans that run at the same time")
	flag.DurationVar(&o.budget, "budget", 0, "begin no plan after this time")
	flag.IntVar(&o.mix.Edits, "edits", 6, "edits of each plan")
	flag.Func("without", "never draw these `forms`, separated by commas", appendTo(&o.mix.Without))
	flag.Func("only", "draw only these `forms`, separated by commas", appendTo(&o.mix.Only))
	listsForms := flag.Bool("forms", false, "list the forms, and run nothing")
	flag.StringVar(&o.planFile, "plan", "", "run the plan in this `file`")
	flag.DurationVar(&o.shrink, "shrink", 0, "shrink each failed plan for at most this time")
	flag.DurationVar(&o.patience, "patience", 30*time.Second, "longest wait for a condition")
	flag.StringVar(&o.out, "out", os.TempDir(), "`folder` for nodes, and for failed plans")
	flag.Parse()
	if *listsForms {
		fmt.Print(forms.Tree())
		return
	}
	if flag.NArg() > 0 || o.jobs < 1 || o.binaries == "" {
		flag.Usage()
		os.Exit(2)
	}
	o.seed = cmp.Or(o.seed, 1+rand.Uint64N(1e9))
	if o.planFile != "" || o.plans == 0 && o.budget == 0 {
		o.plans = 1
	}
	if err := runBatch(o); err != nil {
		fmt.Fprintln(os.Stderr, "author:", err)
		os.Exit(1)
	}
}

func appendTo(names *[]string) func(string) error {
	return func(list string) error {
		*names = append(*names, strings.Fields(strings.ReplaceAll(list, ",", " "))...)
		return forms.CheckNames(*names)
	}
}
