package continuous

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/base/bytesize"
	"github.com/gregorhq/gregor/internal/connect/convert"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/internal/sql/plan"
	"github.com/gregorhq/gregor/internal/sql/planversion"
	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/tables"
	"github.com/gregorhq/gregor/internal/sql/tree"
)

// Internal topics have few partitions, since each has a database, and hears of the time from all the others. They follow the input up to
// usualPartitions, and the option 'partitions' up to mostFollowed.
const usualPartitions, mostFollowed = 8, 16

// Completion turns what a user has written into the configuration that a worker stores.
type Completion struct {
	host.QueryChange
	Cluster  *tables.Cluster
	Registry convert.Registry
	Memory   Memory
	// HasStateDir is false on a worker that has no place for stores.
	HasStateDir bool

	isAnew  bool // the stored query's state is of no use
	version planversion.Version
	plan    *Plan
	config  map[string]string
	found   []string // the frozen tables

	earlier    *Plan // of the stored query, or nil
	hasOffsets bool  // likewise

	subjects *subjects // nil without a registry
	// These are known only for a query that begins.
	isOutputNew, outputHasRecords bool
}

// Refusal is an error that the user has to mend. So is a *syntax.Error.
type Refusal struct{ Reason string }

func (r *Refusal) Error() string { return r.Reason }

func refuse(format string, args ...any) error { return &Refusal{fmt.Sprintf(format, args...)} }

// attempt completes the configuration for one plan version.
func (c *Completion) attempt(ctx context.Context) (map[string]string, error) {
	c.config = withoutAssigned(c.Given)
	c.Cluster.Expected = func(_ context.Context, topic string) *tables.Table { return Expected(c.Others, topic) }
	c.Cluster.ViewColumns = func(_ context.Context, topic string) (_, _ []string) { return ViewColumns(c.Others, topic) }
	var err error
	if c.version, err = c.chooseVersion(ctx); err != nil {
		return nil, err
	} else if c.version.IsClosed() {
		return c.config, c.reviveFirstVersion(ctx)
	}
	if err := c.checkWorkers(); err != nil {
		return nil, err
	}
	if c.subjects, err = openSubjects(c.Registry); err != nil {
		return nil, err
	}
	create, script, err := Parse(c.config[wire.QueryOption], c.version)
	if err != nil {
		return nil, err
	}
	c.plan, err = Bind(ctx, create, script, c)
	if err == nil && len(c.plan.Meanings()) > 0 && !c.HasStateDir {
		err = refuse("the query needs a directory for its state; set %s in the properties of each worker", host.StateSetting)
	}
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(c.checkDeclarations(script), c.checkAddresses(ctx, script), c.checkTopicConfigs(ctx), c.checkOtherViews(ctx)); err != nil {
		return nil, err
	}
	course, err := c.chooseCourse(ctx)
	if err != nil {
		return nil, err
	}
	return c.config, c.follow(ctx, course)
}

// follow sets the options that the worker assigns.
func (c *Completion) follow(ctx context.Context, course course) (err error) {
	c.describe()
	if course.keepsState() {
		for _, key := range []string{wire.QueryApplicationOption, VersionOption, PartitionsOption, FormatOption, disorderOption, layoutsOption,
			startOption, floorOption, droppedOption, carriesOption, refilledOption} {
			c.config[key] = c.Stored[key]
		}
	} else if err := c.begin(ctx); err != nil {
		return err
	}
	if c.config[layoutsOption], err = c.plan.followLayouts(c.config[layoutsOption], course == refills); err != nil {
		return err
	}
	if course == refills {
		c.config[refilledOption] = strconv.Itoa(c.plan.LastGroup().Layout.Number)
		err = c.checkPublishing(ctx, true)
	} else if course == goesOn {
		err = c.checkReadColumns(ctx, c.plan.Output.Topic, c.lostColumns())
	}
	if err == nil && (course == refills || course == rebuilds) {
		err = cmp.Or(c.checkRebuildWorkers(), c.startRebuild(), c.noteDropped())
	}
	if err := cmp.Or(err, c.settleFormat(ctx, course.keepsState())); err != nil {
		return err
	}
	c.describeOutput()
	return c.finish(ctx, course.keepsState())
}

func (c *Completion) checkDeclarations(script *plan.Script) error {
	for topic, d := range script.Declarations {
		if !slices.Contains(c.plan.Inputs(), topic) && topic != c.plan.Output.Topic {
			return syntax.Errorf(d.Table.Span, "the query does not read %s, or write to it", topic).
				Try("write the topic's exact name, or remove the declaration")
		}
	}
	return nil
}

// checkAddresses is for a query that no session has started, since that removes them.
func (c *Completion) checkAddresses(ctx context.Context, script *plan.Script) error {
	if script.Settings.IgnoresAddresses || c.Given[wire.QueryOption] == c.Stored[wire.QueryOption] {
		return nil
	}
	for _, t := range append(slices.Clip(script.FlinkTables), c.plan.Output.Sink) {
		if t == nil {
			continue
		}
		if err := c.Cluster.CheckAddresses(ctx, t, c.Registry.URL); err != nil {
			return err
		}
	}
	return nil
}

// keepsVersion reports whether there is a stored query, and it has the plan version of the new one.
func (c *Completion) keepsVersion() bool {
	return c.Stored[VersionOption] == c.version.Stored()
}

// describe sets the options that follow from the plan alone.
func (c *Completion) describe() {
	p := c.plan
	c.config[wire.QueryTablesOption] = withVersion(strings.Join(c.found, "\n"), c.version)
	c.config[wire.QueryInputsOption] = strings.Join(p.Inputs(), ",")
	c.config[wire.QueryAwaitedOption] = strings.Join(p.awaitedTables(), ",")
	c.config[wire.QueryOutputOption] = p.Output.Topic
	c.config[wire.QueryLettersOption] = p.Settings.DeadLetterTopic
}

// describeOutput stores the table that other queries expect while the output is empty. One on a view has schemas if that view has.
func (c *Completion) describeOutput() {
	p := c.plan
	t := p.Table()
	if isView := p.Changes == tree.Retracts || p.Output.HasTypedKey; isView && c.config[FormatOption] == Avro {
		t = p.tableWith(p.ScaledColumns(), p.keyPlan().ScaledColumns())
		t.SchemaFormat = schema.Avro
	}
	c.config[columnsOption] = t.Frozen()
}

func (c *Completion) loadStored(ctx context.Context) (*Plan, error) {
	p, err := Load(ctx, c.Stored)
	if err != nil {
		return nil, refuse("the stored query cannot be read, so it can only be dropped: %v", err)
	}
	return p, nil
}

// begin sets the options of a query that has no state.
func (c *Completion) begin(ctx context.Context) error {
	p := c.plan
	c.noteDisorder(ctx)
	partitions, starts := 1, []string(nil)
	for _, s := range p.Sources {
		topic, input, err := c.examine(ctx, s)
		if err != nil {
			return err
		}
		partitions = max(partitions, len(input))
		if entry, err := c.startEntry(ctx, s, topic, input); err != nil {
			return err
		} else if entry != "" {
			starts = append(starts, entry)
		}
	}
	c.config[wire.QueryApplicationOption] = newApplication(c.config["name"], c.IsOnNode)
	c.config[VersionOption] = p.Version.Stored()
	c.config[PartitionsOption] = strconv.Itoa(cmp.Or(p.Output.InternalPartitions, min(p.Output.Partitions, mostFollowed), min(partitions, usualPartitions)))
	c.config[startOption] = strings.Join(slices.Compact(slices.Sorted(slices.Values(starts))), " ")
	format, err := c.checkOutput(ctx)
	c.config[FormatOption] = format
	return err
}

var illegalInTopics = regexp.MustCompile(`[^A-Za-z0-9_.-]`)

// newApplication has a random part, so that a query with the name of a dropped one inherits nothing.
func newApplication(name string, isOnNode bool) string {
	random, place := make([]byte, 6), "w"
	_, _ = rand.Read(random) // it never fails
	if isOnNode {
		place = "n"
	}
	return fmt.Sprintf("sql-%.100s-%s%x", illegalInTopics.ReplaceAllString(name, "_"), place, random)
}

func (c *Completion) finish(ctx context.Context, goesOn bool) error {
	p := c.plan
	partitions, _ := strconv.Atoi(c.config[PartitionsOption]) // assigned by begin
	c.config[storesOption] = strconv.Itoa(p.stores(partitions))
	if err := c.noteRetention(ctx); err != nil {
		return err
	}
	maps.DeleteFunc(c.config, func(key, text string) bool { return text == "" && strings.HasPrefix(key, wire.QueryAssignedPrefix) })
	if err := c.checkEncoder(ctx); err != nil {
		return err
	}
	if err := cmp.Or(c.checkMemory(), c.checkCycles(), c.checkWritable(p.Settings.DeadLetterTopic)); err != nil {
		return err
	}
	if err := c.settleKeySchema(ctx, goesOn); err != nil {
		return err
	}
	return p.CreateTopics(ctx, c.Cluster, c.IsTrial)
}

// checkMemory refuses a new query unless all tasks fit into the workers that are left when one is lost.
func (c *Completion) checkMemory() error {
	var needed int64
	for _, config := range append(slices.Clip(c.Others), c.config) {
		tasks, err := strconv.Atoi(config["tasks.max"])
		if err != nil {
			tasks = UsualTasks
		}
		needed += int64(min(tasks, c.Workers)) * Reservation(config)
	}
	available := int64(max(c.Workers-1, 1)) * c.Memory.Reservable()
	if needed <= available || c.Stored != nil && storesOf(c.Stored) >= storesOf(c.config) && c.Stored["tasks.max"] == c.config["tasks.max"] {
		return nil
	}
	return refuse("the query %s does not fit into memory: with it, the queries need %s, but the workers have %s for them, without one that may fail; "+
		"drop another query, add a node, or give the nodes more memory or a higher connector.memory.bytes",
		c.config["name"], bytesize.Format(needed), bytesize.Format(available))
}

// UsualTasks is the default of tasks.max. A second task takes over sooner than the workers replace a lost one.
const UsualTasks = 2

// checkCycles refuses a query whose results or dead letters come back to it through other queries.
func (c *Completion) checkCycles() error {
	reached := writtenBy(c.config)
	for i := 0; i < len(reached); i++ {
		for _, other := range c.Others {
			if !slices.Contains(strings.Split(other[wire.QueryInputsOption], ","), reached[i]) {
				continue
			}
			for _, topic := range writtenBy(other) {
				if slices.Contains(c.plan.Inputs(), topic) {
					return refuse("the query would read its own results, which the query %s writes to %s; write to another topic", other["name"], topic)
				}
				if !slices.Contains(reached, topic) {
					reached = append(reached, topic)
				}
			}
		}
	}
	return nil
}

// writtenBy returns a query's output, and its dead letter topic if it has one.
func writtenBy(config map[string]string) []string {
	return strings.Fields(config[wire.QueryOutputOption] + " " + config[wire.QueryLettersOption])
}
