package command

// The exit statuses other than 0. Scripts depend on the numbers.
const (
	StatusFailed      = 1
	StatusUsage       = 2
	StatusUnreachable = 3
	StatusDrift       = 3
	StatusUnchecked   = 4
)

// ExitStatus is a row of the table of exit statuses.
type ExitStatus struct {
	Status  int
	Meaning string
}

// ExitStatuses is the table that "gregor --help" and the manual print.
var ExitStatuses = []ExitStatus{
	{0, "success"},
	{StatusFailed, "failure, or a check has found a problem"},
	{StatusUsage, "usage error"},
	{StatusUnreachable, `"gregor status" cannot reach the cluster`},
	{StatusDrift, `"gregor apply --dry-run" has found changes`},
	{StatusUnchecked, "nothing was found, but not everything was checked"},
}
