package worker

// The ledger of tableTopics says which tables of a database have records in which topic, so it tells an old collision from a new
// one; see package tabletopic. Version 0.7 keeps that ledger too, with two gaps. It can miss a topic's second table if that has no
// key, and it takes "a.b".c and a."b.c" for one table. In a topic that it has noted, such a table therefore counts as written.

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/tabletopic"
	"github.com/gregorhq/gregor/internal/connect/transform"
)

// collisions keeps the tables of change data capture out of each other's topics.
type collisions struct {
	tabletopic.Set
	db        debezium.Database
	ledger    *debezium.Ledger[tableTopic]
	task      *task
	admitted  map[debezium.TableName]bool // whether the table had keys then
	inherited map[string]bool             // the routed topics that an older version has noted
	hasDates  bool                        // a TimestampRouter extends the routed topics
}

func (t *task) newCollisions(
	ctx context.Context, config connect.Config, db debezium.Database, ledger *debezium.Ledger[tableTopic],
) *collisions {
	c := &collisions{task: t, db: db, ledger: ledger, admitted: map[debezium.TableName]bool{}, inherited: map[string]bool{}}
	c.Set = tabletopic.Set{Host: host.Of(ctx), Config: config, MapOption: tabletopic.MapOption,
		Recopy: "copy them again with gregor connector snapshot"}
	c.hasDates = len(transformsOfClass(config, "TimestampRouter")) > 0
	return c
}

// start reports the collisions of the tables in the ledger.
func (c *collisions) start(ctx context.Context) error {
	var written []tabletopic.Table
	for _, name := range c.ledger.Tables() {
		if table := c.describe(name); table.IsWritten {
			known, _ := c.ledger.Get(name)
			if !known.Checked {
				c.inherited[c.Host.Route(table.Topic)] = true
			}
			c.reportNamesakes(name, known)
			written = append(written, table)
		}
	}
	written, err := c.withoutOldNames(ctx, written)
	if err != nil {
		return err
	}
	c.Add(written...)
	c.checkMap(ctx)
	return nil
}

// describe does not count a table as written if its records' content has chosen their topic, as in an outbox.
func (c *collisions) describe(name string) tabletopic.Table {
	table := debezium.DescribeTopic(c.Config, name)
	known, _ := c.ledger.Get(name)
	routed := c.Host.Route(table.Topic)
	table.IsWritten = known.Name == routed || c.hasDates && strings.Contains(known.Name, routed)
	table.IsKeyless = table.IsWritten && !known.Keyed
	return table
}

// admit returns an error if a record would be its table's first in the topic of another. It precedes the conversion, which
// would register the table's schema for that topic.
func (c *collisions) admit(ctx context.Context, name debezium.TableName, r *connect.Record) error {
	isKeyed := r.KeySchema != nil
	if wasKeyed, isAdmitted := c.admitted[name]; isAdmitted && (wasKeyed || !isKeyed) {
		return nil
	}
	table := c.describe(name.String())
	gainsKeys := table.IsKeyless && isKeyed
	table.IsKeyless = !isKeyed
	if len(c.Rivals(table)) > 0 && c.isDropped(*r) {
		return nil
	}
	if gainsKeys {
		if err := c.CheckNewKeys(table); err != nil {
			return err
		}
	}
	if err := c.forgetOtherNames(ctx, table); err != nil {
		return err
	}
	known, _ := c.ledger.Get(table.Name)
	if isNamesake := known.Checked && len(known.Containers) > 0 && !slices.Contains(known.Containers, name.Container); isNamesake {
		known.Containers = append(known.Containers, name.Container)
		if text := c.describeNamesakes(table.Name, known); text != "" {
			return errors.New(text)
		}
	}
	mayBeMissed := !isKeyed && c.inherited[c.Host.Route(table.Topic)]
	if !mayBeMissed && c.Collides(table) {
		c.addFollowed(ctx)
		return c.Refuse(table)
	}
	c.admitted[name] = isKeyed
	return nil
}

// isDropped reports whether the transformations keep a record out of all topics.
func (c *collisions) isDropped(r connect.Record) bool {
	result, err := c.task.pipeline.Route(&r)
	return result == nil && err == nil
}

// note takes a table whose entry in the ledger is up to date.
func (c *collisions) note(name string, known tableTopic) {
	if table := c.describe(name); table.IsWritten {
		c.Add(table)
		c.reportNamesakes(name, known)
	}
}

// addFollowed adds the tables that are yet to come, so that one remedy covers them all. After an error, it just covers fewer.
func (c *collisions) addFollowed(ctx context.Context) {
	names, _ := c.followed(ctx)
	for _, name := range names {
		c.Add(c.describe(name))
	}
}

// checkMap warns of a misspelt table in the map of topics.
func (c *collisions) checkMap(ctx context.Context) {
	if len(tabletopic.Map(c.Config)) == 0 {
		return
	}
	names, err := c.followed(ctx)
	if err != nil {
		c.Host.Logger.Warn("cannot check the tables in "+tabletopic.MapOption, "error", err)
		return
	}
	c.WarnOfUnused(func(name string) bool { return slices.Contains(names, name) })
}

func (c *collisions) followed(ctx context.Context) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	reader, err := c.db.OpenChunks(ctx)
	if err != nil {
		return nil, err
	}
	defer reader.Close()
	return reader.Tables(ctx)
}

func (c *collisions) reportNamesakes(name string, known tableTopic) {
	if text := c.describeNamesakes(name, known); text != "" {
		c.Host.Alarm(text)
	}
}

// describeNamesakes returns the problem of followed tables with one qualified name, or "". No map can tell them apart.
func (c *collisions) describeNamesakes(name string, known tableTopic) string {
	if len(known.Containers) < 2 || tabletopic.IsShared(c.Config, known.Name) {
		return ""
	}
	kind := "database"
	if isPostgres := c.Config["database.dbname"] != ""; isPostgres {
		kind = "schema"
	}
	excluded := c.Config.List(kind + ".exclude.list")
	followed := slices.DeleteFunc(slices.Clone(known.Containers), func(container string) bool {
		return matchesAny(excluded, container)
	})
	if len(followed) < 2 {
		return ""
	}
	return fmt.Sprintf("tables in %q and in %q have the name %s and the topic %s, where rows with equal keys replace each other; "+
		"leave one to another connector with '%s.exclude.list=%s'; or, if they belong in one topic, set %s",
		followed[0], followed[1], name, known.Name, kind,
		strings.Join(append(excluded, followed[1]), ","), tabletopic.SharedSetting(c.Config, known.Name))
}

// routerOf implements host.Host.OnRoute. It leaves out the transformations that need a record's content.
func routerOf(config connect.Config) func(topic string) string {
	only := maps.Clone(config)
	only["transforms"] = strings.Join(transformsOfClass(config, "RegexRouter"), ",")
	routers, _ := transform.New(only) // the task has built the whole chain
	return func(topic string) string {
		routed, err := routers.Apply(&connect.Record{Topic: topic, Value: "no tombstone"})
		if err != nil {
			return topic // a real record gets that error too
		}
		return routed.Topic
	}
}

// addsKeysOf implements host.Host.OnAddsKeys. It assumes that a predicate holds unless the topic's name alone decides that.
func addsKeysOf(config connect.Config) func(topic string) bool {
	only := maps.Clone(config)
	needed := slices.Concat(transformsOfClass(config, "RegexRouter"), transformsOfClass(config, "ValueToKey"))
	chain := slices.DeleteFunc(config.List("transforms"), func(name string) bool { return !slices.Contains(needed, name) })
	only["transforms"] = strings.Join(chain, ",")
	for _, name := range transformsOfClass(config, "ValueToKey") {
		step := "transforms." + name
		if !strings.HasSuffix(config["predicates."+config[step+".predicate"]+".type"], "TopicNameMatches") {
			delete(only, step+".predicate")
			delete(only, step+".negate")
		}
	}
	steps, _ := transform.New(only) // the task has built the whole chain
	return func(topic string) bool {
		result, err := steps.Apply(&connect.Record{Topic: topic, Value: map[string]any{}})
		return err != nil || result.Key != nil
	}
}

func transformsOfClass(config connect.Config, class string) []string {
	isOther := func(name string) bool { return !strings.HasSuffix(config["transforms."+name+".type"], class) }
	return slices.DeleteFunc(config.List("transforms"), isOther)
}

// withRouter adds a remedy to the error for a topic that differs from another only in '.' and '_', or in case. It suits any source.
func withRouter(err error, config connect.Config, topic string) error {
	if !errors.Is(err, kerr.InvalidTopicException) || !strings.Contains(err.Error(), "collides with") {
		return err
	}
	chain := config.List("transforms")
	name := fmt.Sprint("rename", len(chain))
	return fmt.Errorf("%w; give it another name with 'transforms=%s' 'transforms.%[3]s.type=RegexRouter' "+
		"'transforms.%[3]s.regex=%[4]s' 'transforms.%[3]s.replacement=%[5]s'",
		err, strings.Join(append(chain, name), ","), name, strings.ReplaceAll(topic, ".", "[.]"), tabletopic.Distinct(topic, topic))
}
