package continuous

// A replacement keeps its query's application if the state and the output fit the new statement. Otherwise, it is a rebuild: the stored
// configuration becomes the previous generation of the new one. This file decides that, and refuses the rebuilds that would harm others.
// history.go has those that would not give the right results, and package connector has the protocol.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/value"
)

// errNeedsRebuild ends the attempt to keep a query's state.
var errNeedsRebuild = errors.New("the state does not fit the new statement")

// Complete returns the configuration. Unless the change is a trial, it also creates the output.
func (c *Completion) Complete(ctx context.Context) (map[string]string, error) {
	stored, request := c.Stored, c.Given[wire.QueryRequestOption]
	if stored == nil {
		return c.attempt(ctx)
	}
	switch phase := stored[wire.QueryPhaseOption]; {
	case host.IsRebuilding(stored) && request == "" && c.asksForStoredPlan() && !c.addsConsent():
		c.config = withoutAssigned(c.Given)
		return c.config, c.keepStoredPlan()
	case phase == host.PhasePublish:
		return nil, refuse("the query's rebuild is publishing its results, which cannot be taken back; try again when it has ended")
	case phase == "" && request == wire.QueryCancel:
		return nil, refuse("the query %s is not being rebuilt", stored["name"])
	}
	if c.Given[wire.QueryTablesOption] == stored[wire.QueryTablesOption] {
		c.Given = maps.Clone(c.Given)
		c.Given[wire.QueryTablesOption] = host.ServingGeneration(stored)[wire.QueryTablesOption]
	}
	c.Stored = host.ServingGeneration(stored)
	config, err := c.replace(ctx, request)
	if err != nil {
		return nil, err
	}
	return config, c.retire(ctx, stored, config)
}

func (c *Completion) addsConsent() bool {
	return c.Given[wire.QueryForceOption] != "" && c.Stored[wire.QueryForceOption] == ""
}

// replace changes the generation that serves.
func (c *Completion) replace(ctx context.Context, request string) (map[string]string, error) {
	if request == wire.QueryCancel {
		return maps.Clone(c.Stored), nil
	}
	earlier, err := c.loadStored(ctx)
	if err != nil {
		return nil, err
	}
	if request == wire.QueryReset && !earlier.Output.IsUpdating {
		return maps.Clone(c.Stored), c.checkStreamReset(ctx, earlier)
	}
	anew := *c
	anew.isAnew = true
	if request != wire.QueryReset && (request != wire.QueryRepair || c.lacksOnlyOutput(earlier)) {
		config, err := c.attempt(ctx)
		_, isMistake := errors.AsType[*syntax.Error](err)
		if mayFitNewest := isMistake && c.version.IsOutdated() && c.chosenTables() == ""; !mayFitNewest && !errors.Is(err, errNeedsRebuild) {
			return config, err
		}
	}
	config, err := anew.attempt(ctx)
	if mistake, ok := errors.AsType[*syntax.Error](err); ok && request == wire.QueryReset && mistake.Remedy != "" {
		mistake.Remedy = strings.TrimSuffix(mistake.Remedy, ";") + "; a reset keeps the script, so only a replacement can change that"
	}
	return config, err
}

// lacksOnlyOutput reports whether a repair can take the rows from the state. A query that reads no table cannot have missed tombstones.
func (c *Completion) lacksOnlyOutput(p *Plan) bool {
	return p.CanRefill() && !slices.ContainsFunc(p.Sources, func(s *plan.Source) bool { return s.Table.Read == tables.CurrentRows })
}

// retire lists the applications that a configuration no longer uses, and whose journals are still there.
func (c *Completion) retire(ctx context.Context, stored, config map[string]string) error {
	delete(config, wire.QueryRetiredOption)
	used, retired := host.Applications(config), []string(nil)
	for _, application := range host.Applications(stored) {
		if slices.Contains(used, application) {
			continue
		}
		if exists, err := HasTopic(ctx, c.Cluster, application+JournalSuffix); err != nil {
			return err
		} else if exists {
			retired = append(retired, application)
		}
	}
	if retired != nil {
		config[wire.QueryRetiredOption] = strings.Join(retired, " ")
	}
	return nil
}

func withoutAssigned(config map[string]string) map[string]string {
	own := maps.Clone(config)
	maps.DeleteFunc(own, func(key, _ string) bool { return strings.HasPrefix(key, wire.QueryAssignedPrefix) })
	return own
}

// course is what a new statement does with the stored query.
type course int

const (
	startsOver course = iota // nothing has to be kept, so it is like a new query
	goesOn                   // with the offsets, the state and the output
	refills                  // the same, but the output gets its rows again from the state
	rebuilds
)

func (c course) keepsState() bool { return c == goesOn || c == refills }

func (c *Completion) chooseCourse(ctx context.Context) (course, error) {
	if c.Stored == nil {
		return startsOver, nil
	}
	var err error
	if c.earlier, err = c.loadStored(ctx); err != nil {
		return 0, err
	}
	if c.hasOffsets, err = HasOffsets(ctx, c.Cluster, c.Stored); err != nil {
		return 0, err
	}
	if !c.isAnew && c.keepsVersion() && c.keepsFrame() {
		c.plan.carriesSilence = c.earlier.carriesSilence
		if c.plan.Difference(c.earlier) == "" && c.Given[wire.QueryRequestOption] == "" {
			return goesOn, nil
		}
		if fits, err := c.stateFitsRefill(ctx); err != nil || fits {
			return refills, err
		}
		c.plan.carriesSilence = false
	}
	isOwn := c.plan.Output.Topic == c.earlier.Output.Topic
	hasRows, err := HasRecords(ctx, c.Cluster, c.plan.Output.Topic)
	switch hasBegun := c.hasOffsets || !c.IsIdle; {
	case err != nil:
		return 0, err
	case !hasBegun && !(isOwn && hasRows && c.plan.Output.IsUpdating):
		return startsOver, nil
	case !c.isAnew:
		return 0, errNeedsRebuild
	case !isOwn, !hasRows && c.plan.Output.IsUpdating != c.earlier.Output.IsUpdating:
		return startsOver, c.checkNothingExpired(ctx)
	}
	return rebuilds, c.checkRebuild(ctx, hasRows)
}

// keepsFrame reports whether a statement leaves what is around its query as it is: the start, the partitions and the encodings.
func (c *Completion) keepsFrame() bool {
	own, other := &c.plan.Output, &c.earlier.Output
	keepsPartitions := own.Partitions == other.Partitions && own.InternalPartitions == other.InternalPartitions
	return own.Format == other.Format && keepsPartitions && own.sinkEncoding() == other.sinkEncoding() && !c.startsElsewhere()
}

func (c *Completion) startsElsewhere() bool {
	return cmp.Or(c.Given[FromOption], Earliest) != cmp.Or(c.Stored[FromOption], Earliest) ||
		!slices.Equal(c.plan.startupModes(), c.earlier.startupModes())
}

func (c *Completion) checkRebuild(ctx context.Context, hasRows bool) error {
	p, topic := c.plan, c.plan.Output.Topic
	switch {
	case p.Output.IsUpdating && !c.earlier.Output.IsUpdating:
		return refuse("%s is a stream, but the new results would replace each other; %s", topic, cmp.Or(p.FinalRemedy(), "write them to a new topic"))
	case !p.Output.IsUpdating && c.earlier.Output.IsUpdating:
		return refuse("%s is a table, but the new results would be a stream; write them to a new topic", topic)
	case p.Output.IsUpdating:
		return cmp.Or(c.checkPublishing(ctx, hasRows), c.checkTableHistory(ctx))
	case c.startsElsewhere():
		return refuse("the query has started already, so it cannot start at other offsets; give the new query another name")
	}
	return cmp.Or(c.checkReadColumns(ctx, topic, c.lostColumns()), c.checkTakeover(), c.checkStreamHistory(ctx))
}

// checkPublishing is for a table, whose output will have the new rows and no others.
func (c *Completion) checkPublishing(ctx context.Context, hasRows bool) error {
	p, topic := c.plan, c.plan.Output.Topic
	writers := slices.Clone(c.Sources)
	for _, other := range c.Others {
		if other[wire.QueryOutputOption] == topic {
			writers = append(writers, other["name"])
		}
	}
	if writers != nil {
		return refuse("a rebuild would delete the rows that %s writes to %s; give each its own topic", writers[0], topic)
	}
	if hasRows && (p.Create.IsInsert || c.earlier.Create.IsInsert) {
		if err := c.needConsent("a rebuild deletes all rows of %s that the new result lacks, also those from before INSERT INTO", topic); err != nil {
			return err
		}
	}
	readers := c.readersOf(topic)
	if p.keyShape() != c.earlier.keyShape() && hasRows && len(readers) > 0 {
		return refuse("the key of %s would change from %s to %s, but %s reads it; write to a new topic",
			topic, c.earlier.Output.KeyText(), p.Output.KeyText(), readers[0])
	}
	if hasRows {
		return cmp.Or(c.checkTypes(), c.checkReadColumns(ctx, topic, c.lostColumns()))
	}
	return c.checkReadColumns(ctx, topic, c.lostColumns())
}

// checkTypes refuses to give a column values of another sort, since each new reader of the table also meets its outdated records.
func (c *Completion) checkTypes() error {
	sortOf := func(k value.Kind) value.Kind {
		if k == value.Bigint || k == value.Double {
			return value.Decimal
		}
		return k
	}
	for _, old := range c.earlier.Columns {
		i := slices.Index(value.Names(c.plan.Columns), old.Name)
		if i < 0 || c.plan.Output.IsCopy || old.Type.Kind == value.Null || c.plan.Columns[i].Type.Kind == value.Null {
			continue
		}
		if next := c.plan.Columns[i].Type; sortOf(next.Kind) != sortOf(old.Type.Kind) {
			return c.needConsent("the column %s would change from %v to %v, so the readers of %s would meet both, unless it gets another name",
				value.QuoteName(old.Name), old.Type, next, c.plan.Output.Topic)
		}
	}
	return nil
}

// keyShape tells the keys apart that readers would.
func (p *Plan) keyShape() string { return fmt.Sprint(p.Output.KeyText(), p.Output.HasTypedKey) }

// HasKeyLike reports whether the results of two plans have keys of one shape.
func (p *Plan) HasKeyLike(other *Plan) bool { return p.keyShape() == other.keyShape() }

// readersOf names the stored queries and sinks that read the stored query's output.
func (c *Completion) readersOf(topic string) (names []string) {
	for _, other := range c.Others {
		inputs := other[wire.QueryInputsOption] + "," + host.ServingGeneration(other)[wire.QueryInputsOption]
		if slices.Contains(strings.Split(inputs, ","), topic) {
			names = append(names, "the query "+other["name"])
		}
	}
	for _, sink := range c.Sinks {
		names = append(names, "the sink "+sink)
	}
	return names
}

// lostColumns returns those that only the stored query has.
func (c *Completion) lostColumns() []string {
	if c.plan.Output.IsCopy {
		return nil
	}
	return c.withoutPresent(value.Names(c.earlier.Columns))
}

func (c *Completion) withoutPresent(columns []string) []string {
	return slices.DeleteFunc(columns, func(name string) bool { return slices.Contains(value.Names(c.plan.Columns), name) })
}

// noteDropped sets droppedOption for a table.
func (c *Completion) noteDropped() error {
	dropped := c.withoutPresent(append(Dropped([]map[string]string{c.Stored}, c.plan.Output.Topic), c.lostColumns()...))
	if delete(c.config, droppedOption); len(dropped) == 0 || !c.plan.Output.IsUpdating {
		return nil
	}
	text, err := json.Marshal(dropped)
	c.config[droppedOption] = string(text)
	return err
}

// checkReadColumns refuses to take a column from a query that reads it, also through copies. That query would get NULLs.
func (c *Completion) checkReadColumns(ctx context.Context, topic string, lost []string) error {
	for i := 0; i < len(c.Others) && len(lost) > 0; i++ {
		for _, config := range []map[string]string{c.Others[i], host.PreviousGeneration(c.Others[i])} {
			reader, err := Load(ctx, config)
			if err != nil || !slices.Contains(reader.Inputs(), topic) {
				continue
			}
			if reader.Output.IsCopy && reader.Where == nil {
				err = c.checkReadColumns(ctx, reader.Output.Topic, lost)
			} else if column := reader.usedColumn(topic, lost); column != "" {
				err = refuse("the query %s reads the column %s of %s, which the new result lacks; change that query first",
					config["name"], value.QuoteName(column), topic)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// usedColumn returns one of some columns of a topic that the query reads, or "".
func (p *Plan) usedColumn(topic string, columns []string) string {
	for _, s := range p.Sources {
		for _, u := range s.Uses {
			if s.Table.Name == topic && !u.IsOfRecord && slices.Contains(columns, u.Path[0]) {
				return u.Path[0]
			}
		}
	}
	return ""
}

// checkStreamReset precedes the deletion of the state, after which the query writes all its results again.
func (c *Completion) checkStreamReset(ctx context.Context, earlier *Plan) error {
	topic := earlier.Output.Topic
	hasRecords, err := HasRecords(ctx, c.Cluster, topic)
	if err != nil || !hasRecords {
		return err
	}
	if readers := c.readersOf(topic); readers != nil {
		return refuse("a reset would write the results to %s again, and %s would count them twice; "+
			"to change the query from now on, replace it, or else give a new query another output", topic, readers[0])
	}
	return c.needConsent("a reset writes all results to %s again, so its consumers get them twice", topic)
}

// isForced reports whether the user has agreed to a rebuild that gives other results.
func (c *Completion) isForced() bool {
	given, isStreamReset := c.Given[wire.QueryForceOption], c.plan == nil
	return given == "true" || given == wire.QueryReset && isStreamReset || c.plan != nil && c.plan.Settings.ForcesRebuild && c.Given[wire.QueryRequestOption] == ""
}

// ForceRemedy says how to give that consent.
const ForceRemedy = "to accept that, start with SET '" + plan.ForceSetting + "' = 'true';"

// needConsent refuses for a reason, unless the rebuild is forced.
func (c *Completion) needConsent(format string, args ...any) error {
	if c.isForced() {
		return nil
	}
	return refuse("%s; %s", fmt.Sprintf(format, args...), ForceRemedy)
}

// startRebuild makes the stored configuration the previous generation.
func (c *Completion) startRebuild() error {
	previous := maps.Clone(c.Stored)
	delete(previous, wire.QueryRetiredOption)
	delete(previous, wire.QueryFailureOption)
	text, err := json.Marshal(previous)
	c.config[wire.QueryPreviousOption], c.config[wire.QueryPhaseOption] = string(text), host.PhaseBuild
	if c.isForced() {
		c.config[wire.QueryForceOption] = "true"
	}
	return err
}
