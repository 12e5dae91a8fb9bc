package continuous

import (
	"context"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/tables"
)

// versionComment begins the option sql.tables from the second version on. An export has that option, and so keeps the query's meaning.
const versionComment = "-- plan version %d\n"

func exportedVersion(frozen string) planversion.Version {
	version := planversion.First
	_, _ = fmt.Sscanf(frozen, versionComment, &version) // the first version has no comment
	return max(version, planversion.First)
}

// withVersion adds the comment to frozen tables, unless they have it.
func withVersion(frozen string, version planversion.Version) string {
	if version <= exportedVersion(frozen) {
		return frozen
	}
	return fmt.Sprintf(versionComment, version) + frozen
}

// chooseVersion returns the newest version that all workers run, or that of an export. A replacement keeps the stored version, unless
// the query has no state.
func (c *Completion) chooseVersion(ctx context.Context) (planversion.Version, error) {
	newest := planversion.For(c.Level)
	if given := c.Given[wire.QueryTablesOption]; c.Stored == nil && given != "" {
		return min(newest, exportedVersion(given)), nil
	} else if c.Stored == nil {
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
	cleanUp := ""
	if p.Output.IsUpdating { // the keys of its rows may change
		cleanUp = "delete the topic " + p.Output.Topic + ", and "
	}
	return fmt.Sprintf("the query has plan version %v, in which %s; for version %v, upgrade all workers, check the statement with EXPLAIN, "+
		"run RESET QUERY %s; and then %sreplace and resume the query, which writes its results again",
		p.Version, fault, planversion.Newest, tables.QuoteTopic(name), cleanUp)
}

// FaultWarnings returns the warnings about the faults that follow from the plan, and those that its records have shown.
func (p *Plan) FaultWarnings(name string) (all []string) {
	for _, fault := range slices.Concat(p.Faults, p.seenFaults()) {
		all = append(all, p.FaultWarning(name, fault))
	}
	return all
}
