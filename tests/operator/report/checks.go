// The names of all checks, each with the promise that it tests.

package report

// Check names a promise.
type Check string

// Checks lists the checks that plans without disasters run.
var Checks []Check

func declare(name Check) Check {
	Checks = append(Checks, name)
	return name
}

// Data.
var (
	// An acknowledged write takes effect once, and a refused one never.
	WritesSurvive = declare("writes-survive")
	// An acknowledged timer, message, workflow or result of a call takes effect.
	WorkEnds = declare("work-ends")
	// Balances equal the sums of the transfers, and each receipt has its send.
	BooksBalance = declare("books-balance")
	// Concurrent requests have a serial order that respects real time.
	Linearizable = declare("linearizable")
	// Each node returns all events, without gaps.
	EventsComplete = declare("events-complete")
	// A subscription delivers each event, in order.
	EventsDelivered = declare("events-delivered")
	// Replicas, second sites, mirrors and exports have the rows of the leader.
	CopiesAgree = declare("copies-agree")
	// A backup or an archive of a healthy cluster restores its acknowledged writes.
	Restorable = declare("restorable")
	// An erased person has no name in any copy and no key in any keyring. Others keep theirs,
	// with their lookups, timers and calls.
	PersonsErased = declare("persons-erased")
	// A process gives the same answers before and after a restart.
	RestartKeepsAnswers = declare("restart-keeps-answers")
)

// Versions and readers.
var (
	// Nobody receives a row that no version would show them.
	RowsPrivate = declare("rows-private")
	// A stored value never appears under the name of another field.
	FieldsKeepMeaning = declare("fields-keep-meaning")
	// All processes and tenants run the version that the last command has selected.
	OneVersion = declare("one-version")
	// Filled tables have the rows of all events, also after the way back.
	TablesFollowEvents = declare("tables-follow-events")
	// Each method keeps its code after a change of the version.
	MethodsKeepCode = declare("methods-keep-code")
	// The command replay can run the code that a push accepts.
	ReplayAccepts = declare("replay-accepts")
	// A watch arrives at the response of a plain request.
	WatchesFollow = declare("watches-follow")
	// The time of a query advances, also without writes.
	ClockAdvances = declare("clock-advances")
	// No process accepts a revoked key.
	KeysRevoked = declare("keys-revoked")
	// Each process accepts a login until it ends, and never afterwards.
	LoginsEnd = declare("logins-end")
)

// Workflows.
var (
	// The provider executes each intended effect once, and no other effect.
	ProviderOnce = declare("provider-once")
	// A run ends once it has its inputs.
	RunsEnd = declare("runs-end")
	// A run completes or fails as its program demands.
	RunOutcome = declare("run-outcome")
	// A run receives its signals in the order of their acknowledgements.
	SignalOrder = declare("signal-order")
	// No signal overtakes an acknowledged cancel.
	CancelHolds = declare("cancel-holds")
	// A completed run keeps all its effects, and a failed run undoes them where they happened.
	RunEffects = declare("run-effects")
	// The text of a caught error names the refusal.
	ErrorsHaveText = declare("errors-have-text")
	// A run that ends executes its finally block, unless the command check warns of the block.
	FinallyRuns = declare("finally-runs")
	// A finished wait leaves no timer.
	NoTimersLeft = declare("no-timers-left")
	// Work that cannot continue appears among the problems of the console.
	StuckWorkShows = declare("stuck-work-shows")
	// Stuck work delays no unrelated run.
	StuckWorkIsolated = declare("stuck-work-isolated")
)

// Operation.
var (
	// A valid request receives a documented response.
	RequestsAnswered = declare("requests-answered")
	// The commands of a documented procedure succeed. A violation ends the plan.
	ProceduresWork = declare("procedures-work")
	// A successful command has its documented effect.
	VerbsTakeEffect = declare("verbs-take-effect")
	// Commands that operate a cluster work without a project that builds.
	VerbsNeedNoProject = declare("verbs-need-no-project")
	// The cluster becomes healthy after a fault. A violation ends the plan.
	ClusterHeals = declare("cluster-heals")
	// Each tenant whose partition has a majority is served.
	MajorityServes = declare("majority-serves")
	// No process with intact files exits by itself.
	ProcessesStay = declare("processes-stay")
	// Load alone causes no election.
	LeadersStay = declare("leaders-stay")
	// A replaced machine acknowledges no write that the current cluster lacks.
	ReplacedIsFenced = declare("replaced-is-fenced")
)

// Only careless plans run these checks.
const (
	// A command is refused, or has the effect that it has announced.
	RefusedOrPlanned Check = "refused-or-planned"
	// A copy changes no data, keyring, archive or receiver of its original.
	CopyIsHarmless Check = "copy-is-harmless"
	// A fenced cluster serves stale reads and backups, also after a restart.
	FencedIsReadable Check = "fenced-is-readable"
)

// Only plans with lasting conditions run these checks.
const (
	// Leaders leave a node that stays slow.
	LeadersLeaveSickNode Check = "leaders-leave-sick-node"
	// Nodes with full volumes answer reads, and writes once a majority has room.
	FullNodesServe Check = "full-nodes-serve"
	// A node needs no more memory than the manual states.
	MemoryBounded Check = "memory-bounded"
	// Log and checkpoint shrink to their stated bounds after a deletion.
	SpaceReturns Check = "space-returns"
)
