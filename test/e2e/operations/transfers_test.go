//go:build integration

package operations

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/test/harness"
)

var faultTime = flag.Duration("faults", 10*time.Second, "how long the tests with a steady load inject faults")

// transferPartitions is how many partitions the topic transfers must have.
const transferPartitions = 6

// transfer writes transactions until stop is called, each with the same value in two partitions. Some are aborted. stop
// returns whether each value was committed, and leaves out those whose fate is unknown.
func transfer(c *cluster, id string, options ...kgo.Opt) (stop func() map[string]bool) {
	ctx, cancel := context.WithCancel(c.Context())
	outcomes, done := map[string]bool{}, make(chan struct{})
	options = slices.Concat(c.Login, []kgo.Opt{kgo.SeedBrokers(c.Addresses()...), kgo.MetadataMinAge(100 * time.Millisecond), kgo.TransactionalID(id),
		kgo.TransactionTimeout(10 * time.Second), kgo.DefaultProduceTopic("transfers"), kgo.RecordPartitioner(kgo.ManualPartitioner())}, options)
	one := func(client *kgo.Client) error {
		n, from := harness.Unique(), rand.Int32N(transferPartitions)
		value := fmt.Appendf(nil, "%d-%x", n, rand.Int())
		err := client.BeginTransaction()
		if err == nil {
			err = client.ProduceSync(ctx, &kgo.Record{Partition: from, Value: value}, &kgo.Record{Partition: (from + 1) % transferPartitions, Value: value}).FirstErr()
		}
		if outcomes[string(value)] = err == nil && n%5 > 0; err == nil {
			if err = client.EndTransaction(ctx, n%5 > 0); err != nil {
				delete(outcomes, string(value))
			}
		}
		return err
	}
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			client, err := kgo.NewClient(options...)
			for keep := context.AfterFunc(ctx, client.Close); err == nil; time.Sleep(50 * time.Millisecond) {
				if err = one(client); err != nil && keep() {
					client.Close()
				}
			}
		}
	}()
	return func() map[string]bool {
		cancel()
		<-done
		return outcomes
	}
}

// expectTransfers checks the values that a read_committed consumer has printed.
func expectTransfers(c *cluster, who, printed string, outcomes map[string]bool) {
	c.Helper()
	counts := map[string]int{}
	for _, value := range strings.Fields(printed) {
		counts[value]++
	}
	var torn []string
	for value, n := range counts {
		if committed, known := outcomes[value]; n != 2 {
			torn = append(torn, fmt.Sprintf("%d records of %s (committed: %t, known: %t)", n, value, committed, known))
		}
	}
	if slices.Sort(torn); len(torn) > 0 {
		c.Fatalf("%s has not read %d of %d transfers whole: %v", who, len(torn), len(counts), torn[:min(len(torn), 20)])
	}
	for value, committed := range outcomes {
		if committed != (counts[value] > 0) {
			c.Fatalf("%s has read %d records of the transfer %s; committed: %v", who, counts[value], value, committed)
		}
	}
	if c.Logf("%s has read %d whole transfers", who, len(counts)); len(counts) == 0 {
		c.Fatal("there are no transfers")
	}
}

// output is like run, but returns only the standard output, and keeps it out of the log.
func output(c *cluster, format string, arguments ...any) string {
	c.Helper()
	c.Run(format+" >output", arguments...)
	text, err := os.ReadFile(c.Home + "/output")
	c.Check(err)
	return string(text)
}

// javaTool returns the command for one of Kafka's tools.
func javaTool(class string) string {
	return fmt.Sprintf("java -XX:TieredStopAtLevel=1 -cp '%s/*' org.apache.kafka.tools.%s", os.Getenv("GREGOR_KAFKA_JARS"), class)
}
