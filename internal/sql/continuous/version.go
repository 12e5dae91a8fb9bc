package continuous

import (
	"cmp"
	"context"
	"fmt"
	"maps"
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
	_, _ = fmt.Sscanf(frozen+"\n", versionComment, &version) // the first version has no comment
	return max(version, planversion.First)
}

// withVersion adds the comment to frozen tables, unless they have it.
func withVersion(frozen string, version planversion.Version) string {
	if exportedVersion(frozen) == version {
		return frozen
	}
	return fmt.Sprintf(versionComment, version) + frozen
}

// chosenTables returns the option sql.tables, unless it is absent or the stored one.
func (c *Completion) chosenTables() string {
	if given := c.Given[wire.QueryTablesOption]; given != c.Stored[wire.QueryTablesOption] {
		return given
	}
	return ""
}

// chooseVersion returns the stored query's version if the change keeps its plan or its state. Otherwise, it returns that of an export,
// or the newest.
func (c *Completion) chooseVersion(ctx context.Context) (planversion.Version, error) {
	wanted, isExport := planversion.Newest, c.chosenTables() != ""
	if isExport {
		wanted = exportedVersion(c.chosenTables())
	}
	if err := checkExport(wanted); err != nil || c.Stored == nil || c.isAnew {
		return wanted, err
	}
	stored, err := planversion.Parse(c.Stored[VersionOption])
	if err != nil {
		return 0, refuse("%v", err)
	}
	isSame, hasState := c.asksForStoredPlan(), !c.IsIdle
	if stored == wanted || isSame && c.Given[ResampleOption] == "" {
		return stored, nil
	}
	if !hasState {
		if hasState, err = HasOffsets(ctx, c.Cluster, c.Stored); err != nil || !hasState {
			return wanted, err
		}
	}
	if isExport && !isSame {
		return 0, errNeedsRebuild
	}
	return stored, nil
}

// checkExport rejects the version of tables that no query can get. Their statement may mean something else now.
func checkExport(version planversion.Version) error {
	switch {
	case version.IsClosed():
		return refuse("the option %s lacks the comment of a later plan version, so it means version %v, in which no query can be created or "+
			"changed; to use version %v, whose results can differ, remove the option %[1]s, or begin it with the line %[4]q",
			wire.QueryTablesOption, version, planversion.Newest, strings.TrimSpace(withVersion("", planversion.Newest)))
	case version > planversion.Newest:
		return refuse("the option %s has plan version %v, but this worker runs only those up to %v; upgrade it",
			wire.QueryTablesOption, version, planversion.Newest)
	}
	return nil
}

// checkWorkers refuses the newest version while a task could move to a worker that lacks it.
func (c *Completion) checkWorkers() error {
	if c.version.IsOutdated() || c.keepsVersion() || len(c.OlderWorkers) == 0 {
		return nil
	}
	return refuse("a new query has plan version %v, which an older version cannot run: upgrade %s first",
		c.version, strings.Join(c.OlderWorkers, " and "))
}

// checkRebuildWorkers is for a rebuild in any version, since an older worker would run its new generation at once.
func (c *Completion) checkRebuildWorkers() error {
	if len(c.OlderWorkers) == 0 {
		return nil
	}
	return refuse("the change needs a rebuild, which an older version cannot run: upgrade %s first", strings.Join(c.OlderWorkers, " and "))
}

// Revived returns the plan that a query of a closed version has with another script, or nil. Only what precedes the statement may change,
// such as errors.tolerance.
func Revived(ctx context.Context, stored map[string]string, script string) *Plan {
	config := maps.Clone(stored)
	config[wire.QueryOption] = script
	earlier, earlierErr := Load(ctx, stored)
	p, err := Load(ctx, config)
	if err != nil || earlierErr != nil {
		return nil
	}
	isSame := script[p.Create.Start:p.Create.End] == stored[wire.QueryOption][earlier.Create.Start:earlier.Create.End]
	if !isSame || p.Difference(earlier) != "" || !slices.Equal(p.columnTexts(), earlier.columnTexts()) {
		return nil
	}
	return p
}

// reviveFirstVersion completes a replacement that keeps a closed version.
func (c *Completion) reviveFirstVersion(ctx context.Context) error {
	if c.asksForStoredPlan() {
		return c.keepStoredPlan()
	}
	c.plan = Revived(ctx, c.Stored, c.Given[wire.QueryOption])
	if c.plan == nil || cmp.Or(c.Given[FromOption], Earliest) != cmp.Or(c.Stored[FromOption], Earliest) {
		return errNeedsRebuild
	}
	letters := c.plan.Settings.DeadLetterTopic
	if err := cmp.Or(c.keepStoredPlan(), c.checkWritable(letters)); err != nil {
		return err
	}
	if delete(c.config, wire.QueryLettersOption); letters != "" {
		c.config[wire.QueryLettersOption] = letters
	}
	return c.plan.CreateTopics(ctx, c.Cluster, c.IsTrial)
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
	if p.Output.IsUpdating {
		return fmt.Sprintf("RESET QUERY %s; rebuilds it with version %v", tables.QuoteTopic(name), planversion.Newest)
	}
	return fmt.Sprintf("a new query with its statement has version %v", planversion.Newest)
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
