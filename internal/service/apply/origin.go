package apply

// This file has the guards against a prune with another cluster's files. An export says where it came from. Files that do
// not say so are judged by the names that they share with the cluster.

import (
	"fmt"
	"slices"
)

// origin is the field exported-from of one file.
type origin struct {
	position
	cluster string
}

// checkOrigins refuses a plan that prunes something, if a file was exported from another cluster. Such files may still add
// and change things, because that is how a cluster is copied.
func (p *planner) checkOrigins() {
	if len(p.pruned) == 0 || p.Force {
		return
	}
	for _, o := range p.spec.origins {
		if o.cluster != p.plan.Cluster {
			p.fail(o.position, "the file was exported from the cluster %q, but this is %q, where --prune would remove %s: check the address; "+
				"for a restored cluster, a standby or a copy, change or delete this line, or add --force", o.cluster, p.plan.Cluster, someOf(p.pruned))
		}
	}
}

// evidence returns how many of the things that are in both the files and the cluster show that the two belong together. The
// usual ones, which every cluster has, count only if the files have this cluster's id.
func (p *planner) evidence(named, usual int) int {
	hasID := p.spec.Cluster != "" || slices.ContainsFunc(p.spec.origins, func(o origin) bool { return o.cluster == p.plan.Cluster })
	if hasID {
		return named
	}
	return named - usual
}

// checkOverlap refuses a prune of a section in which the files and the cluster share nothing.
func (p *planner) checkOverlap(named, deleted int) error {
	if named == 0 && deleted > 0 && !p.Force {
		return fmt.Errorf("the files name none of those in the cluster, so --prune would delete all %d: "+
			"check the path and the cluster, or add --force", deleted)
	}
	return nil
}
