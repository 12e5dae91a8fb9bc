package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

// javaPrefix is the name prefix of the topics that Reference.java writes to.
const javaPrefix = "java-"

// output contains the committed results of an application: the values for each topic and key, in order.
type output struct {
	values  map[string][]string
	records int
}

func (o *output) add(r *kgo.Record) {
	if o.values == nil {
		o.values = map[string][]string{}
	}
	topic := strings.TrimPrefix(r.Topic, javaPrefix)
	id := fmt.Sprintf("key %s in topic %s", r.Key, topic)
	if topic == sets.Name() {
		// Each bit set in this topic aggregates inputs from several partitions, which arrive in no particular order.
		// Only the set's final value is deterministic.
		o.values[id] = nil
	}
	o.values[id] = append(o.values[id], string(r.Value))
	o.records++
}

// compareWithJava lets Kafka Streams process the same inputs without faults, and compares its output with ours.
func (d *testRun) compareWithJava(client *kgo.Client, ours *output) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	topics := []string{javaPrefix + copies.Name(), javaPrefix + joined.Name(), javaPrefix + sets.Name(), javaPrefix + totals.Name()}
	made, err := kadm.NewClient(client).CreateTopics(ctx, 4, 1, nil, topics...)
	if err := errors.Join(err, made.Error()); err != nil {
		return err
	}
	reader, err := d.newClient(kgo.ConsumeTopics(topics...), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer reader.Close()
	line := append(d.brokerHost.Enter(), "java", "-cp", *classPath, "test/fault/chaos/streams/Reference.java",
		d.broker, filepath.Join(d.dir, "java"), strconv.Itoa(groups))
	java := exec.CommandContext(ctx, line[0], line[1:]...)
	java.Stderr = os.Stderr
	process, err := harness.Start(java, "")
	if err != nil {
		return err
	}
	defer process.Kill()
	go func() {
		<-process.Exited()
		cancel()
	}()

	var theirs output
	for theirs.records < ours.records {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("read the output of Kafka Streams after %d of %d records: %w", theirs.records, ours.records, err)
		}
		fetches.EachRecord(theirs.add)
	}
	for id, values := range ours.values {
		if !slices.Equal(values, theirs.values[id]) {
			return fmt.Errorf("the values of %s differ from those that Kafka Streams wrote", id)
		}
	}
	if theirs.records != ours.records {
		return fmt.Errorf("got %d records, but Kafka Streams wrote %d", ours.records, theirs.records)
	}
	fmt.Printf("%d records; the output equals that of Kafka Streams for Java\n", ours.records)
	return nil
}
