package wire

// DiagnosticsTag carries a DiagnosticsQuery in a DescribeLogDirs request, and Diagnostics in its response.
const DiagnosticsTag = 10021

// DiagnosticsPart names a file that a node provides for a bug report.
type DiagnosticsPart string

// The parts.
const (
	RecentLog        DiagnosticsPart = "log"
	NodeMetrics      DiagnosticsPart = "metrics"
	PartitionMetrics DiagnosticsPart = "partition_metrics"
	Goroutines       DiagnosticsPart = "goroutines"
	HeapProfile      DiagnosticsPart = "heap"
	CPUProfile       DiagnosticsPart = "cpu"
)

// IsProfile reports whether the part comes from Go's profiler.
func (p DiagnosticsPart) IsProfile() bool {
	return p == Goroutines || p == HeapProfile || p == CPUProfile
}

// MaxProfileSeconds limits DiagnosticsQuery.Seconds.
const MaxProfileSeconds = 60

// DiagnosticsQuery asks a node for one part.
type DiagnosticsQuery struct {
	Part    DiagnosticsPart `json:"part"`
	Seconds int             `json:"seconds,omitempty"` // for CPUProfile
}

// Diagnostics is the content of a part.
type Diagnostics struct {
	Error string `json:"error,omitempty"`
	Gzip  []byte `json:"gzip,omitempty"`
}
