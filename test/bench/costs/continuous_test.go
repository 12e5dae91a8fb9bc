//go:build integration && linux

package costs

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// firstRecords are in a topic before its query starts. They give it the columns, and their results show that it has read its tables.
const firstRecords = 100

// feed is the input of continuous queries, each of which has one result for each record.
type feed struct {
	*site
	topic   topic
	amounts int // their bound
	records int // so far
	writer  *kgo.Client
	reader  *kgo.Client
	queries int
	results int // that have been read
}

func (s *site) newFeed(in input, amounts int) *feed {
	f := &feed{site: s, topic: s.createTopic(uniqueName("fed"), in), amounts: amounts, writer: s.client(kgo.ProducerLinger(0))}
	f.reader = s.client(kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	f.add(f.writer, firstRecords)
	return f
}

func (f *feed) add(client *kgo.Client, records int) {
	f.write(client, f.topic, batch{f.records, records, f.amounts})
	f.records += records
}

// start starts a query of the topic {feed}, and returns the function that drops it.
func (f *feed) start(output format, query string) (drop func()) {
	name := uniqueName("results")
	query = strings.ReplaceAll(f.names.Replace(query), "{feed}", f.topic.name)
	f.gregor("sql", fmt.Sprintf("CREATE TABLE %s WITH ('format' = '%s') AS %s", name, output.name, query))
	f.reader.AddConsumeTopics(name)
	f.queries++
	return func() { f.gregor("sql", "DROP QUERY "+name) }
}

// await reads the committed results of all records so far.
func (f *feed) await() error {
	ctx, cancel := context.WithTimeout(f.Context(), patience)
	defer cancel()
	want := f.records * f.queries
	for f.results < want && ctx.Err() == nil {
		f.results += f.reader.PollFetches(ctx).NumRecords()
	}
	return expect(f.results, want)
}

// continuous times a running query on backlogs, which a transaction hides until they are complete.
// The records' amounts are ids of {table}, which has so many rows.
func continuous(in input, output format, tableRows int, query string) work {
	return func(s *site) turn {
		f := s.newFeed(in, tableRows)
		s.Cleanup(f.start(output, s.expand(query, in, tableRows)))
		s.check(f.await())
		writer := s.client(kgo.TransactionalID(f.topic.name), kgo.TransactionTimeout(patience))
		return func(records int) (cost, error) {
			s.check(writer.BeginTransaction())
			f.add(writer, records)
			return s.inNode(records, func() error {
				s.check(writer.EndTransaction(s.Context(), kgo.TryCommit))
				return f.await()
			})
		}
	}
}

// loading times a new query from its creation until it has caught up. The size is that of {table}, and of a {feed} that is a table too.
func loading(in input, query string) work {
	return func(s *site) turn {
		return func(tableRows int) (cost, error) {
			f := s.newFeed(in, tableRows)
			if in.isTable {
				f.add(s.client(), max(tableRows-firstRecords, 0))
			}
			query := s.expand(query, in, tableRows)
			var drop func()
			c, err := s.inNode(tableRows, func() error {
				drop = f.start(asJSON, query)
				return f.await()
			})
			drop()
			return c, err
		}
	}
}
