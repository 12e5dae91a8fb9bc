package diagnose

import "time"

// Severity says how urgent a problem is.
type Severity string

const (
	Critical Severity = "critical" // data is unavailable or at risk, or has stopped flowing
	Warning  Severity = "warning"  // an operator should investigate soon
	Info     Severity = "info"     // explains a state that needs no action
)

// Subject is what a problem or an event is about.
type Subject struct {
	Kind string `json:"kind"` // cluster, node, topic, group, connector, link or transaction
	Name string `json:"name"` // for a node, its id
}

// Problem is something that needs attention, with its cause and its remedies.
type Problem struct {
	// ID stays the same for as long as the problem lasts, such as "group_behind/billing".
	ID       string   `json:"id"`
	Kind     string   `json:"kind"` // the rule that found the problem, such as node_down
	Severity Severity `json:"severity"`
	Subject  Subject  `json:"subject"`
	// Since is when the problem began, or when it was first seen if its start is unknown.
	Since time.Time `json:"since"`
	// Sentence says what is wrong, without a full stop: "billing is 10 min behind and falling further".
	Sentence string `json:"sentence"`
	// Highlight is the part of Sentence that names the state, such as "10 min behind".
	Highlight string `json:"highlight"`
	// Cause explains why the problem occurs, in full sentences.
	Cause    string     `json:"cause"`
	Evidence []Evidence `json:"evidence"`
	Remedies []Remedy   `json:"remedies"` // the best one first
}

// Evidence is a fact that supports the explanation given as a problem's cause.
type Evidence struct {
	Time *time.Time `json:"time,omitempty"` // absent if the fact describes the present
	Text string     `json:"text"`
}

// Remedy is an action that helps to solve a problem.
type Remedy struct {
	Text    string `json:"text"`              // a full sentence
	Label   string `json:"label,omitempty"`   // the text of a button for Link or Request
	Command string `json:"command,omitempty"` // a shell command that applies the remedy
	Link    string `json:"link,omitempty"`    // a page of the console, such as /topics/orders/7/1234
	// Request is an HTTP request without a body that applies the remedy.
	Request *Request `json:"request,omitempty"`
}

// Request is an HTTP request to a node.
type Request struct {
	Method string `json:"method"`
	Path   string `json:"path"` // such as /connect/connectors/sink/tasks/1/restart
}

// Event is a change in the cluster.
type Event struct {
	Time    time.Time `json:"time"`
	Kind    string    `json:"kind"` // such as member_left, node_restarted or config_changed
	Subject Subject   `json:"subject"`
	Text    string    `json:"text"` // a sentence without a full stop
}
