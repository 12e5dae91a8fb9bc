package continuous

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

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
func withVersion(frozen string) string {
	if !exportedVersion(frozen).IsOutdated() {
		return frozen
	}
	return fmt.Sprintf(versionComment, planversion.Newest) + frozen
}

// checkExport rejects the tables of an outdated query, unless that query is the stored one. Its statement may mean something else now.
func (c *Completion) checkExport() error {
	given := c.Given[wire.QueryTablesOption]
	if given == "" || given == c.Stored[wire.QueryTablesOption] || !exportedVersion(given).IsOutdated() {
		return nil
	}
	return refuse("the option %s lacks the comment of plan version %v, so it means version %v, "+
		"in which no query can be created or changed; "+
		"to use version %[2]v, whose results can differ, remove the option %[1]s, or begin it with the line %[4]q",
		wire.QueryTablesOption, planversion.Newest, exportedVersion(given), strings.TrimSpace(withVersion("")))
}

// staysOutdated reports whether the stored query has an outdated version, and keeps its plan. Any other change to such a query gives it
// the newest version, and is rejected while it has state.
func (c *Completion) staysOutdated(ctx context.Context) (bool, error) {
	if c.Stored == nil {
		return false, nil
	}
	version, err := planversion.Parse(c.Stored[VersionOption])
	if err != nil {
		return false, refuse("%v", err)
	}
	if !version.IsOutdated() {
		return false, nil
	}
	isSame, hasState := c.asksForStoredPlan(), !c.IsIdle
	if isSame && c.Given[ResampleOption] == "" {
		return true, nil
	}
	if !hasState {
		if hasState, err = HasOffsets(ctx, c.Cluster, c.Stored); err != nil {
			return false, err
		}
	}
	if isSame || !hasState {
		return hasState, nil
	}
	stored, err := c.loadStored(ctx)
	if err != nil {
		return false, err
	}
	return false, refuse("the query has plan version %v, in which its statement, columns and start cannot change; %s",
		version, stored.upgradeRemedy(c.Given["name"]))
}

// asksForStoredPlan reports whether a change leaves the statement, the columns and the start as they are.
func (c *Completion) asksForStoredPlan() bool {
	keepsColumns := slices.Contains([]string{"", c.Stored[wire.QueryTablesOption]}, c.Given[wire.QueryTablesOption])
	keepsStart := cmp.Or(c.Given[FromOption], Earliest) == cmp.Or(c.Stored[FromOption], Earliest)
	return c.Given[wire.QueryOption] == c.Stored[wire.QueryOption] && keepsColumns && keepsStart
}

// keepStoredPlan completes the configuration without binding the statement. Only options such as tasks.max change.
func (c *Completion) keepStoredPlan() error {
	for key, text := range c.Stored {
		if key == wire.QueryTablesOption || strings.HasPrefix(key, wire.QueryAssignedPrefix) {
			c.config[key] = text
		}
	}
	return c.checkMemory()
}

// upgradeRemedy says how an outdated query gets the newest version.
func (p *Plan) upgradeRemedy(name string) string {
	cleanUp := ""
	if p.Output.IsUpdating { // the keys of its rows may change
		cleanUp = "delete the topic " + p.Output.Topic + ", and "
	}
	return fmt.Sprintf("for version %v, check the statement with EXPLAIN, run RESET QUERY %s; and then %sreplace and resume the query, "+
		"which writes its results again", planversion.Newest, tables.QuoteTopic(name), cleanUp)
}

// FaultWarning returns the warning about a fault that a query has because of its plan's version.
func (p *Plan) FaultWarning(name, fault string) string {
	return fmt.Sprintf("the query has plan version %v, in which %s; %s", p.Version, fault, p.upgradeRemedy(name))
}

// FaultWarnings returns the warnings about the faults that follow from the plan, and those that its records have shown.
func (p *Plan) FaultWarnings(name string) (all []string) {
	for _, fault := range slices.Concat(p.Faults, p.seenFaults()) {
		all = append(all, p.FaultWarning(name, fault))
	}
	return all
}
