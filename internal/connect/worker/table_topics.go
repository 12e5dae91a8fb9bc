package worker

// A database's source writes each row once, and then only its changes. If the table's topic is deleted and created again,
// the rows that do not change are missing. Only the task knows what the transformations and converters make of a record, so it notes
// the topic and the form of the keys for each table. It reports a mismatch for a new topic; table_keys.go has the other cases.
//
// A topic that is only deleted is no mismatch yet: the user may have dropped its table too.

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// tableTopicsInterval is how often a task compares the topics of its tables with the brokers' metadata.
const tableTopicsInterval = 5 * time.Second

// topicsLedger is the kind of the ledger that has each tableTopic.
const topicsLedger = "topics"

// tableTopic is the topic to which a table's records have gone.
type tableTopic struct {
	Name       string `json:"name"`
	ID         string `json:"id"`         // empty until a broker has described the topic
	Partitions int    `json:"partitions"` // those that the table's keys go to
	Keyed      bool   `json:"keyed"`
	Checked    bool   `json:"checked,omitempty"` // all of its records have passed collisions.admit
	// Containers has the schemas or databases of the tables with this qualified name, if that has several dots.
	Containers []string `json:"containers,omitempty"`

	keyForm
	Stop keyStop `json:"stop,omitzero"`

	Losses    []string `json:"losses,omitempty"`     // see trial.PastLoss
	CustomKey string   `json:"custom_key,omitempty"` // uniqueKey or looseKey; empty if it is not known
}

// tableRoute is a table, and a topic that it has after the transformations.
type tableRoute struct {
	table debezium.TableName
	topic string
}

// tableTopics watches the topics of a source's tables. A nil *tableTopics, which other sources have, does nothing.
type tableTopics struct {
	task       *task
	client     *kgo.Client
	ledger     *debezium.Ledger[tableTopic]
	collisions *collisions
	losses     *losses
	seen       map[tableRoute]*connect.Schema // the last key schema
	due        time.Time
	db         debezium.Database
	config     connect.Config
	partitions map[string]int  // by topic, as in tableTopic
	refilling  map[string]bool // the topics, before the transformations, whose changes the task drops
}

func (t *task) watchTableTopics(ctx context.Context, client *kgo.Client, source connect.Source, config connect.Config) *tableTopics {
	db, isDatabase := source.(debezium.Database)
	if !isDatabase {
		return nil
	}
	ledger := debezium.OpenOtherLedger[tableTopic](topicsLedger, config, t.position)
	return &tableTopics{task: t, client: client, ledger: ledger, seen: map[tableRoute]*connect.Schema{},
		db: db, config: config, partitions: map[string]int{}, refilling: map[string]bool{},
		losses:     t.watchLosses(db, ledger, config),
		collisions: t.newCollisions(ctx, config, db, ledger)}
}

// start reports what is wrong with the topics that earlier tasks have noted.
func (w *tableTopics) start(ctx context.Context) error {
	if w == nil {
		return nil
	}
	if err := w.resumeAfterStops(ctx); err != nil {
		return err
	}
	return w.collisions.start(ctx)
}

// admit returns the table of a record, if it names one. It returns an error if the record must not go to its topic.
func (w *tableTopics) admit(ctx context.Context, r *connect.SourceRecord) (name debezium.TableName, _ error) {
	if w != nil {
		name = debezium.NameOf(r.Value)
	}
	if name.Table == "" {
		return name, nil
	}
	return name, w.collisions.admit(ctx, name, &r.Record)
}

// note takes the result of admit, and a record that is about to be written, before and after its conversion. It returns an error
// if the record has another key than the earlier ones.
func (w *tableTopics) note(ctx context.Context, name debezium.TableName, r *connect.SourceRecord, converted *kgo.Record) error {
	if name.Table == "" {
		return nil
	}
	route := tableRoute{name, converted.Topic}
	last, isKnown := w.seen[route]
	if isKnown && (last == r.KeySchema || r.KeySchema == nil && debezium.Unwrap(r.Value) == nil) {
		return nil
	}
	table := name.String()
	w.seen[route], w.due = r.KeySchema, time.Time{} // the task may just have created the topic again
	known, _ := w.ledger.Get(table)
	if known.Name != converted.Topic {
		known = tableTopic{Name: converted.Topic, Checked: true}
	}
	form := w.formOf(r.Record)
	if err := w.checkKey(ctx, table, known, form, isKnown); err != nil {
		return err
	}
	if form == known.Stop.Next && known.Stop.IsAccepted {
		known.Stop = keyStop{}
	}
	if form.Fields != "" {
		known.keyForm = form
	}
	known.Keyed = known.Keyed || r.Key != nil // a table can get its primary key later
	if strings.Count(table, ".") > 1 && !slices.Contains(known.Containers, name.Container) {
		known.Containers = append(known.Containers, name.Container)
	}
	w.losses.update(table, &known)
	w.ledger.Set(table, known)
	w.collisions.note(table, known)
	return nil
}

// check reports the topics that have changed, if that is due.
func (w *tableTopics) check(ctx context.Context) error {
	if w == nil {
		return nil
	}
	if time.Now().Before(w.due) {
		return nil
	}
	w.due = time.Now().Add(tableTopicsInterval)
	w.losses.checkKeys(ctx)
	known, names := map[string]tableTopic{}, map[string]bool{}
	for _, table := range w.ledger.Tables() {
		known[table], _ = w.ledger.Get(table)
		names[known[table].Name] = true
	}
	current, err := w.describe(ctx, names)
	if ctx.Err() != nil {
		return nil // the task is stopping
	} else if err != nil {
		return &kafkaError{fmt.Errorf("describe the topics of the tables: %w", err)}
	}
	clear(w.partitions)
	for table, before := range known {
		now, exists := current[before.Name]
		if !exists || w.refilling[debezium.TopicOf(w.config, table)] {
			continue
		}
		lineage, err := w.lineage(ctx, before, now)
		if ctx.Err() != nil {
			return nil
		} else if err != nil {
			return err
		}
		w.compare(table, before, now, lineage)
	}
	return nil
}

func (w *tableTopics) lineage(ctx context.Context, before, now tableTopic) (admin.Lineage, error) {
	brokers := admin.New(w.client, brokerTimeout)
	lineage, err := brokers.Trash.Lineage(ctx, now.Name, before.ID, now.ID)
	if err != nil {
		return lineage, &kafkaError{err}
	}
	if !lineage.Unbroken() && brokers.Links.IsWholeCopy(ctx, before.ID, now.ID) { // the connector has moved here with its topics
		lineage = admin.Lineage{Identity: admin.TopicRestored}
	}
	return lineage, nil
}

func (w *tableTopics) compare(table string, before, now tableTopic, lineage admin.Lineage) {
	next := before
	next.ID, next.Partitions = now.ID, now.Partitions
	m := host.Mismatch{Table: table, Event: fmt.Sprint(now.ID, " ", now.Partitions, " ", before.Encoding), NeedsUser: !before.Keyed}
	hasOwnTopic := before.Keyed && w.collisions.Host.Route(debezium.TopicOf(w.config, table)) == now.Name
	switch {
	case before.ID == "":
	case !lineage.Unbroken() && lineage.FromTrash:
		m.Reason = fmt.Sprintf("its topic %s was restored from the trash without the later changes, so copies may have gone back in time",
			now.Name)
	case !lineage.Unbroken():
		m.Reason = fmt.Sprintf("its topic %s was deleted and created again, and lacks the earlier records", now.Name)
	case hasOwnTopic, now.Partitions < before.Partitions: // in the second case, this broker is behind
		next.Partitions = before.Partitions
	case now.Partitions > before.Partitions && before.Keyed:
		m.Reason = fmt.Sprintf("its topic %s has got more partitions, so readers can get a row's changes out of order", now.Name)
		m.Rebuild, m.NeedsUser = true, true
	}
	if m.Reason != "" {
		w.task.reportMismatch(m)
	}
	if hasOwnTopic {
		w.partitions[now.Name] = min(cmp.Or(w.partitions[now.Name], next.Partitions), next.Partitions)
	}
	w.ledger.Set(table, next)
}

// mayCompact reports false only if a topic is known not to be compacted.
func (w *tableTopics) mayCompact(ctx context.Context, topic string) bool {
	configs, _ := admin.New(w.client, brokerTimeout).Configs(ctx, admin.TopicResource(topic))
	for _, c := range configs {
		if c.Key == "cleanup.policy" && c.Value != nil {
			return strings.Contains(*c.Value, "compact")
		}
	}
	return true
}

// describe returns the topics that exist. It bypasses the client's cache.
func (w *tableTopics) describe(ctx context.Context, names map[string]bool) (map[string]tableTopic, error) {
	if len(names) == 0 {
		return nil, nil
	}
	request := kmsg.NewPtrMetadataRequest()
	for name := range names {
		request.Topics = append(request.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	response, err := request.RequestWith(ctx, w.client)
	if err != nil {
		return nil, err
	}
	topics := map[string]tableTopic{}
	for _, t := range response.Topics {
		if t.ErrorCode == 0 && t.Topic != nil {
			topics[*t.Topic] = tableTopic{Name: *t.Topic, ID: kafka.TopicID(t.TopicID).String(), Partitions: len(t.Partitions)}
		}
	}
	return topics, nil
}

// store checks the topics of a batch that has been converted, and adds the result to the batch's positions.
func (w *tableTopics) store(ctx context.Context, positions map[string]connect.SourceRecord) error {
	if err := w.check(ctx); w == nil || err != nil {
		return err
	}
	maps.Copy(positions, lastOfEachSource(w.task.withMismatches(w.ledger.Records())))
	return nil
}

// news returns the records that store what a check has found while the source was idle. The trash may have forgotten a topic's
// lineage by the time of its next change.
func (w *tableTopics) news(polled []connect.SourceRecord) []connect.SourceRecord {
	if w == nil || len(polled) > 0 || w.task.transaction.held != nil {
		return nil
	}
	return w.ledger.Records()
}
