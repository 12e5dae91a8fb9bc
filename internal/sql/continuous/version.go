package continuous

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// HasOffsets reports whether a stored query has committed anything since it was created or reset.
func HasOffsets(ctx context.Context, cluster *tables.Cluster, config map[string]string) (bool, error) {
	commits, err := cluster.Admin().Groups.Committed(ctx, config[wire.QueryApplicationOption])
	if _, isMissing := errors.AsType[*admin.NotFoundError](err); err != nil && !isMissing {
		return false, fmt.Errorf("read the query's offsets: %w", err)
	}
	return len(commits) > 0, nil
}

// chooseVersion returns the newest version that all workers run. A replacement keeps the stored version, unless the query has no state.
func (c *Completion) chooseVersion(ctx context.Context) (planversion.Version, error) {
	newest := planversion.For(c.Level)
	if c.Stored == nil {
		return newest, nil
	}
	stored, err := planversion.Parse(c.Stored[VersionOption])
	if err != nil {
		return 0, refuse("%v", err)
	}
	if stored >= newest || !c.IsIdle || !c.wantsNewColumns() {
		return stored, nil
	}
	if hasOffsets, err := HasOffsets(ctx, c.Cluster, c.Stored); hasOffsets || err != nil {
		return stored, err
	}
	return newest, nil
}

// FaultWarning returns the warning about a fault that a query has because of its plan's version.
func (p *Plan) FaultWarning(name, fault string) string {
	return fmt.Sprintf("the query has plan version %v, in which %s; for version %v, upgrade all workers, run RESET QUERY %s; and then "+
		"replace and resume it, which writes its results again", p.Version, fault, planversion.Newest, tables.QuoteTopic(name))
}

// FaultWarnings returns the warnings about the faults that follow from the plan, and those that its records have shown.
func (p *Plan) FaultWarnings(name string) (all []string) {
	for _, fault := range slices.Concat(p.Faults, p.seenFaults()) {
		all = append(all, p.FaultWarning(name, fault))
	}
	return all
}
