//go:build integration

package operations

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var (
	clientNames = []string{"java", "librdkafka", "franz-go", "sarama"}
	isolations  = []string{"read_uncommitted", "read_committed"}
)

// driver has an unmodified Kafka client carry out a command. A program gets it as a line, and answers with a line of
// results that tabs separate. A result is "ok", or "failed" and the client's error, unless noted:
//
//	producer default|murmur2|transactional   replaces the idempotent producer; only the first has the default partitioner
//	producer round-robin                     only in Java
//	begin, commit, abort
//	append TOPIC KEY EXPECTED VALUE…         for each value "ok OFFSET", "refused ERROR" for INVALID_RECORD, or "failed ERROR"
//	read TOPIC PARTITION ISOLATION COUNT     the next records, as recordText prints them
//
// Java and librdkafka can tell when they are at the end of a log, so their reads also wait for that.
type driver func(format string, arguments ...any) []string

// drive starts one of clientNames. A driver serves one goroutine at a time.
func drive(c *cluster, name string) driver {
	if name == "franz-go" {
		return (&franzDriver{c: c, seeds: c.Addresses(), consumers: map[[3]string]*kgo.Client{}}).run
	}
	program := exec.Command("../../compat/driver", name, strings.Join(c.Addresses(), ","))
	process, err := harness.StartPiped(program, filepath.Join(c.TempDir(), "log"))
	c.Check(err)
	c.Cleanup(process.Kill)
	return func(format string, arguments ...any) []string {
		defer time.AfterFunc(harness.Patience, process.Kill).Stop()
		command := fmt.Sprintf(format, arguments...)
		fmt.Fprintln(process.Input, command)
		line, err := process.Output.ReadString('\n')
		if err != nil {
			c.Errorf("%s has not answered %q; SYSTEMS=clients installs it\n%s", name, command, process.Log())
			return []string{"failed " + err.Error()}
		}
		return strings.Split(strings.TrimSuffix(line, "\n"), "\t")
	}
}

func recordText(r *kgo.Record) string {
	text := fmt.Sprintf("%d %d %s %s", r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value)
	for _, h := range r.Headers {
		text += fmt.Sprintf(" %s=%s", h.Key, h.Value)
	}
	return text
}

type franzDriver struct {
	c         *cluster
	seeds     []string
	producer  *kgo.Client
	consumers map[[3]string]*kgo.Client
}

func (d *franzDriver) run(format string, arguments ...any) []string {
	ctx, cancel := context.WithTimeout(d.c.Context(), harness.Patience)
	defer cancel()
	results, err := []string{"ok"}, error(nil)
	switch words := strings.Fields(fmt.Sprintf(format, arguments...)); words[0] {
	case "producer":
		options := []kgo.Opt{kgo.ManualFlushing()}
		if words[1] == "transactional" {
			options = append(options, kgo.TransactionalID("franz-go"))
		}
		d.producer, err = d.client(options...)
	case "begin":
		err = d.producer.BeginTransaction()
	case "commit", "abort":
		err = d.producer.EndTransaction(ctx, words[0] == "commit")
	case "append":
		results, err = d.append(ctx, words[1], words[2], words[3], words[4:])
	case "read":
		count, _ := strconv.Atoi(words[4])
		results, err = d.read(ctx, words[1], words[2], words[3], count)
	}
	if err != nil {
		return []string{"failed " + err.Error()}
	}
	return results
}

func (d *franzDriver) client(options ...kgo.Opt) (*kgo.Client, error) {
	client, err := kgo.NewClient(append(options, kgo.AlwaysRetryEOF(), kgo.SeedBrokers(d.seeds...), kgo.MetadataMinAge(100*time.Millisecond))...)
	if err == nil {
		d.c.Cleanup(client.Close)
	}
	return client, err
}

func (d *franzDriver) append(ctx context.Context, topic, key, expected string, values []string) ([]string, error) {
	headers := []kgo.RecordHeader{{Key: "expected-offset", Value: []byte(expected)}}
	if len(values) > 1 {
		headers = append(headers, kgo.RecordHeader{Key: "append", Value: fmt.Appendf(nil, "%s:%d", values[0], len(values))})
	}
	results := make([]string, len(values))
	for i, value := range values {
		d.producer.Produce(ctx, &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value), Headers: headers}, func(r *kgo.Record, err error) {
			switch {
			case err == nil:
				results[i] = fmt.Sprint("ok ", r.Offset)
			case errors.Is(err, kerr.InvalidRecord):
				results[i] = "refused " + err.Error()
			default:
				results[i] = "failed " + err.Error()
			}
		})
	}
	return results, d.producer.Flush(ctx)
}

func (d *franzDriver) read(ctx context.Context, topic, partition, isolation string, count int) (records []string, err error) {
	name := [3]string{topic, partition, isolation}
	if d.consumers[name] == nil {
		level := kgo.ReadUncommitted()
		if isolation == "read_committed" {
			level = kgo.ReadCommitted()
		}
		n, _ := strconv.Atoi(partition)
		d.consumers[name], err = d.client(kgo.FetchIsolationLevel(level), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {int32(n): kgo.NewOffset().At(0)}}))
	}
	for err == nil && len(records) < count {
		fetches := d.consumers[name].PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) { records = append(records, recordText(r)) })
		err = fetches.Err()
	}
	return records, err
}
