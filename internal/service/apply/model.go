// Package apply keeps a cluster's topics, configs, users, roles, ACLs, quotas, schemas and connectors in YAML files, and its
// continuous queries also in SQL files.
//
// Load reads files into a Spec, and Cluster.Export reads a cluster into one. Cluster.Plan compares a Spec with the
// cluster, and checks every change without making any. Plan.Run makes the changes.
//
// The package stores no state. Each step of a plan leaves the cluster such that the next plan contains the remaining
// steps, so a run that was killed is finished by another run.
package apply

import (
	"cmp"
	"fmt"
	"slices"
)

// Sections are the names of the lists in a file.
var Sections = []string{"topics", "configs", "users", "roles", "acls", "quotas", "schemas", "connectors"}

// Spec is the content of a set of files.
type Spec struct {
	position `yaml:"-"`
	// Incomplete says what an export could not read. It comes first, so that a file that is cut short still has it.
	Incomplete []string `yaml:"incomplete,omitempty"`
	// Cluster is the id of the only cluster to which the files may be applied, or "" for any.
	Cluster string `yaml:"cluster,omitempty"`
	// ExportedFrom is the id of the cluster that an export describes. Load keeps that of each file in origins.
	ExportedFrom string   `yaml:"exported-from,omitempty"`
	origins      []origin `yaml:"-"`
	// UnmanagedTopics are kept by a prune. An export lists the topics that it leaves out, because their reason can pass.
	UnmanagedTopics []string `yaml:"unmanaged-topics,omitempty"`

	Topics     section[topic]     `yaml:"topics,omitempty"`
	Configs    section[resource]  `yaml:"configs,omitempty"`
	Users      section[user]      `yaml:"users,omitempty"`
	Roles      section[role]      `yaml:"roles,omitempty"`
	ACLs       section[grant]     `yaml:"acls,omitempty"`
	Quotas     section[limits]    `yaml:"quotas,omitempty"`
	Schemas    section[subject]   `yaml:"schemas,omitempty"`
	Connectors section[connector] `yaml:"connectors,omitempty"`

	scripts []script `yaml:"-"` // they have more connectors
}

// section is nil if the files do not manage a kind of thing. It is empty if they say that there are none.
type section[T any] []T

// selected reports whether a choice of sections, which is empty for all, includes one.
func selected(only []string, name string) bool { return len(only) == 0 || slices.Contains(only, name) }

type topic struct {
	position    `yaml:"-"`
	Name        string   `yaml:"name"`
	Partitions  int32    `yaml:"partitions,omitempty"`
	Replication int16    `yaml:"replication,omitempty"`
	Config      settings `yaml:"config,omitempty"`
}

// resource has the configs of something other than a topic.
type resource struct {
	position `yaml:"-"`
	Resource string   `yaml:"resource"`
	Config   settings `yaml:"config,omitempty"`
}

type user struct {
	position   `yaml:"-"`
	Name       string   `yaml:"name"`
	Password   value    `yaml:"password"`
	Mechanisms []string `yaml:"mechanisms,omitempty"`
}

type role struct {
	position `yaml:"-"`
	Name     string   `yaml:"name"`
	Members  []string `yaml:"members,omitempty"`
}

// grant stands for ACLs, in the words of "gregor user allow".
type grant struct {
	position   `yaml:"-"`
	Principal  string `yaml:"principal"`
	Permission string `yaml:"permission,omitempty"`
	Host       string `yaml:"host,omitempty"`
	// Pattern is literal or prefixed if the names in Rights are exactly those in the ACLs.
	Pattern string   `yaml:"pattern,omitempty"`
	Rights  []string `yaml:"rights,omitempty"`
	Produce []string `yaml:"produce,omitempty"`
	Consume []string `yaml:"consume,omitempty"`
	Groups  []string `yaml:"groups,omitempty"`
	Admin   bool     `yaml:"admin,omitempty"`
}

// limits has the quotas of one entity.
type limits struct {
	position `yaml:"-"`
	User     string   `yaml:"user,omitempty"`
	ClientID string   `yaml:"client-id,omitempty"`
	IP       string   `yaml:"ip,omitempty"`
	Limits   settings `yaml:"limits"`
}

type subject struct {
	position `yaml:"-"`
	Subject  string    `yaml:"subject"`
	Mode     string    `yaml:"mode,omitempty"`
	Config   settings  `yaml:"config,omitempty"`
	Versions []version `yaml:"versions,omitempty"`
}

type version struct {
	position   `yaml:"-"`
	Version    int32       `yaml:"version,omitempty"`
	ID         int32       `yaml:"id,omitempty"`
	Type       string      `yaml:"type"`
	References []reference `yaml:"references,omitempty"`
	Metadata   string      `yaml:"metadata,omitempty"` // JSON, like RuleSet
	RuleSet    string      `yaml:"rule-set,omitempty"`
	Schema     value       `yaml:"schema"`
}

type reference struct {
	position `yaml:"-"`
	Name     string `yaml:"name"`
	Subject  string `yaml:"subject"`
	Version  int32  `yaml:"version"`
}

type connector struct {
	position `yaml:"-"`
	Name     string   `yaml:"name"`
	State    string   `yaml:"state,omitempty"`
	Config   settings `yaml:"config"`
	query    *Query   `yaml:"-"` // set by a plan; nil for other connectors
}

// position is where something is written. It is zero for what comes from a cluster.
type position struct {
	file   string
	line   int
	fields map[string]int // the line of each field
}

func (p *position) locate(at position) { *p = at }

// of returns the position of a field, or p if the field is absent.
func (p position) of(field string) position {
	return position{file: p.file, line: cmp.Or(p.fields[field], p.line)}
}

func (p position) place() string {
	if p.file == "" {
		return ""
	}
	return fmt.Sprintf("%s:%d", p.file, p.line)
}
