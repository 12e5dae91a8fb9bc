package worker

// A database's source writes each row once, and then only its changes. If the table's topic is deleted and created again,
// the rows that do not change are missing for good. If the topic gets more partitions, a key's next change can go to another
// partition than its last one, and a reader can apply the two in the wrong order. Only the task knows which topic the
// transformations choose, so it notes the topic of each table, and reports a mismatch in both cases.
//
// A topic that is only deleted is no mismatch yet: the user may have dropped its table too.

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/protocol/kafka"
)

// tableTopicsInterval is how often a task compares the topics of its tables with the brokers' metadata.
const tableTopicsInterval = 5 * time.Second

// tableTopic is the topic to which a table's records have gone.
type tableTopic struct {
	Name       string `json:"name"`
	ID         string `json:"id"` // empty until a broker has described the topic
	Partitions int    `json:"partitions"`
	Keyed      bool   `json:"keyed"`
}

// tableTopics watches the topics of a source's tables. A nil *tableTopics, which other sources have, does nothing.
type tableTopics struct {
	task   *task
	client *kgo.Client
	ledger *debezium.Ledger[tableTopic]
	seen   map[[2]string]bool // topics before and after the transformations
	due    time.Time
}

func (t *task) watchTableTopics(client *kgo.Client, source connect.Source, config connect.Config) *tableTopics {
	if _, isDatabase := source.(debezium.Database); !isDatabase {
		return nil
	}
	ledger := debezium.OpenOtherLedger[tableTopic]("topics", config, t.position)
	return &tableTopics{task: t, client: client, ledger: ledger, seen: map[[2]string]bool{}}
}

// note takes a record that is about to be written, before and after its conversion.
func (w *tableTopics) note(r *connect.SourceRecord, converted *kgo.Record) {
	route := [2]string{r.Topic, converted.Topic}
	if w == nil || w.seen[route] {
		return
	}
	table := debezium.TableOf(r.Value)
	if table == "" {
		return
	}
	w.seen[route], w.due = true, time.Time{} // the task may just have created the topic again
	if known, _ := w.ledger.Get(table); known.Name != converted.Topic {
		w.ledger.Set(table, tableTopic{Name: converted.Topic, Keyed: r.Key != nil})
	}
}

// check reports the topics that have changed, if that is due.
func (w *tableTopics) check(ctx context.Context) error {
	if w == nil || time.Now().Before(w.due) {
		return nil
	}
	w.due = time.Now().Add(tableTopicsInterval)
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
	for table, before := range known {
		if now, exists := current[before.Name]; exists {
			now.Keyed = before.Keyed
			w.compare(table, before, now)
		}
	}
	return nil
}

func (w *tableTopics) compare(table string, before, now tableTopic) {
	m := host.Mismatch{Table: table, Event: fmt.Sprint(now.ID, " ", now.Partitions)}
	switch {
	case before.ID == "":
	case before.ID != now.ID:
		m.Reason = fmt.Sprintf("its topic %s was deleted and created again, and lacks the earlier records", now.Name)
	case now.Partitions < before.Partitions:
		return // this broker is behind
	case now.Partitions > before.Partitions && now.Keyed:
		m.Reason = fmt.Sprintf("its topic %s has got more partitions, so readers can get a row's changes out of order", now.Name)
	}
	if m.Reason != "" {
		w.task.reportMismatch(m)
	}
	w.ledger.Set(table, now)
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
