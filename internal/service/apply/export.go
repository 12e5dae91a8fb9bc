package apply

import (
	"context"
	"fmt"
	"strings"
)

type exporter struct {
	*state
	notes
	spec Spec
}

// Export reads the given sections from the cluster, or all if there are none. Spec.Incomplete names what it could not
// read, and the notes name what it has left out on purpose.
func (c *Cluster) Export(ctx context.Context, only []string) (*Spec, []string) {
	e := &exporter{state: c.state(ctx), notes: notes{}}
	if cluster, err := e.described(); err != nil {
		e.spec.Incomplete = append(e.spec.Incomplete, fmt.Sprintf("the cluster's id: %v", err))
	} else {
		e.spec.ExportedFrom = cluster.ID
	}
	exports := map[string]func() error{
		"topics": e.exportTopics, "configs": e.exportConfigs, "users": e.exportUsers, "roles": e.exportRoles,
		"acls": e.exportACLs, "quotas": e.exportQuotas, "schemas": e.exportSchemas, "connectors": e.exportConnectors,
	}
	for _, name := range Sections {
		if !selected(only, name) {
			continue
		}
		if err := exports[name](); err != nil {
			e.spec.Incomplete = append(e.spec.Incomplete, fmt.Sprintf("%s: %v", name, err))
		}
	}
	return &e.spec, e.lines()
}

// notes has, for each remark, the things that it is about.
type notes map[string][]string

func (n notes) note(remark, thing string) { n[remark] = append(n[remark], thing) }

func (n notes) lines() []string {
	lines := []string{}
	for _, remark := range sortedKeys(n) {
		lines = append(lines, remark+": "+someOf(n[remark]))
	}
	return lines
}

// someOf lists the first few names.
func someOf(names []string) string {
	const shown = 5
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}
