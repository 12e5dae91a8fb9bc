package connector_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/connect/testkit/workertest"
	"github.com/gregorhq/gregor/internal/connect/worker"
	"github.com/gregorhq/gregor/internal/protocol/wire"
	"github.com/gregorhq/gregor/internal/service/kit"
	"github.com/gregorhq/gregor/internal/sql/blocks"
	queries "github.com/gregorhq/gregor/internal/sql/connector"
	"github.com/gregorhq/gregor/test/harness"
)

const currentCustomers = "customers FOR SYSTEM_TIME AS OF PROCTIME()"

// cachingShop runs the query "named". Its orders have ascending ids, and are all in one partition.
type cachingShop struct {
	*site
	plugin *connect.Plugin
	orders int
}

func eagerPlugin() *connect.Plugin {
	plugin := pluginWaiting(time.Hour)
	queries.CacheEagerly(plugin)
	return plugin
}

// newCachingShop returns once the cache answers.
func newCachingShop(t *testing.T, plugin *connect.Plugin, table string, clauses ...string) *cachingShop {
	s := &cachingShop{site: newShop(t, plugin), plugin: plugin, orders: 1}
	s.run(fmt.Sprintf(namedOrders, table) + strings.Join(clauses, ""))
	s.awaitCache()
	return s
}

func (s *cachingShop) order(customer string, count int) {
	var all []kgo.Record
	for range count {
		all = append(all, orderOf(s.orders, customer, 0))
		s.orders++
	}
	s.produce(all...)
}

func (s *cachingShop) repartition() string {
	return s.configOf("named")[wire.QueryApplicationOption] + "-lookup-1-repartition"
}

// begin returns a producer with an open transaction that has some records.
func (s *cachingShop) begin(records ...kgo.Record) *kgo.Client {
	brokers := s.cluster.Client.OptValue(kgo.SeedBrokers).([]string)
	writer, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.TransactionalID("writer"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	s.must(err)
	s.Cleanup(writer.Close)
	s.must(writer.BeginTransaction())
	for _, r := range records {
		s.must(writer.ProduceSync(s.Context(), &r).FirstErr())
	}
	return writer
}

// repartitioned returns the number of offsets in the stream's repartition topic.
func (s *cachingShop) repartitioned() (sum int64) {
	ends, err := kadm.NewClient(s.cluster.Client).ListEndOffsets(s.Context(), s.repartition())
	s.must(errors.Join(err, ends.Error()))
	ends.Each(func(end kadm.ListedOffset) { sum += end.Offset })
	return sum
}

// awaitCache orders for Ann until an order needs no repartition.
func (s *cachingShop) awaitCache() {
	s.Helper()
	s.nameOf("1") // the query creates its topics
	harness.Retry(s, func() error {
		before := s.repartitioned()
		if s.nameOf("1"); s.repartitioned() > before {
			return errors.New("the order has taken the repartition")
		}
		return nil
	})
}

type namedOrder struct {
	ID   int
	Name string
}

func (s *cachingShop) results() (all []namedOrder) {
	for _, r := range s.records("named") {
		var result namedOrder
		s.must(json.Unmarshal(r.Value, &result))
		all = append(all, result)
	}
	return all
}

// awaitName returns the name in the result of an order, or "" for NULL.
func (s *cachingShop) awaitName(id int) (name string) {
	s.Helper()
	harness.Retry(s, func() error {
		results := s.results()
		i := slices.IndexFunc(results, func(r namedOrder) bool { return r.ID == id })
		if i < 0 {
			return fmt.Errorf("order %d has no result", id)
		}
		name = results[i].Name
		return nil
	})
	return name
}

func (s *cachingShop) nameOf(customer string) string {
	s.Helper()
	s.order(customer, 1)
	return s.awaitName(s.orders - 1)
}

func (s *cachingShop) wantName(customer, want string) {
	s.Helper()
	if got := s.nameOf(customer); got != want {
		s.Fatalf("customer %s has the name %q, want %q", customer, got, want)
	}
}

func (s *cachingShop) awaitEmptyCache() {
	s.Helper()
	harness.Retry(s, func() error {
		if bytes := queries.CachedBytes(s.plugin); bytes != 0 {
			return fmt.Errorf("the cache has %d bytes", bytes)
		}
		return nil
	})
}

func TestCachedLookupSeesEachChangeAndNeedsNoRepartition(t *testing.T) {
	t.Parallel()
	s := newCachingShop(t, eagerPlugin(), currentCustomers)
	before := s.repartitioned()
	s.order("1", 1000)
	s.wantName("null", "")
	s.wantName("2", "")
	s.produce(customerOf(2, "bo"))
	s.wantName("2", "bo")
	s.produce(customerOf(2, "bob"))
	s.wantName("2", "bob")
	s.produce(kgo.Record{Topic: "customers", Key: []byte("2")})
	s.wantName("2", "")
	if sent := s.repartitioned() - before; sent > 0 {
		t.Errorf("the repartition topic has got %d offsets", sent)
	}
	s.statusThat("named", func(status host.QueryStatus) bool { return status.Cached > 1000 && status.Lookups == int64(s.orders)-1 })
	s.run("DROP QUERY named")
	s.awaitEmptyCache()
}

func TestCachedLookupWaitsForATransactionInItsTable(t *testing.T) {
	t.Parallel()
	s := newCachingShop(t, eagerPlugin(), "customers")
	for _, c := range []struct {
		end  kgo.TransactionEndTry
		want string
	}{{kgo.TryAbort, "ann"}, {kgo.TryCommit, "anna"}} {
		writer := s.begin(customerOf(1, "anna"))
		s.order("1", 1)
		time.Sleep(300 * time.Millisecond) // a lookup that does not wait has its result by then
		s.must(writer.EndTransaction(t.Context(), c.end))
		if got := s.awaitName(s.orders - 1); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

// orderSlowly gives the query time to load its cache again, and to begin a handover.
func (s *cachingShop) orderSlowly(customer string, count int) {
	for range count {
		s.order(customer, 1)
		time.Sleep(20 * time.Millisecond)
	}
}

func (s *cachingShop) wantInOrder(name string, count int) {
	s.Helper()
	results := slices.DeleteFunc(s.results(), func(r namedOrder) bool { return r.Name != name })
	if len(results) != count || !slices.IsSortedFunc(results, func(a, b namedOrder) int { return a.ID - b.ID }) {
		s.Errorf("got %d results, want %d in order: %v", len(results), count, results)
	}
}

// An open transaction holds up the repartition topic.
func TestCachedHitsStayBehindAMissThatIsOnItsWay(t *testing.T) {
	t.Parallel()
	s := newCachingShop(t, eagerPlugin(), "customers")
	writer := s.begin(kgo.Record{Topic: s.repartition(), Partition: 0}, kgo.Record{Topic: s.repartition(), Partition: 1})
	s.order("2", 1)
	s.wantName("1", "ann")
	s.produce(customerOf(2, "bo"))
	s.orderSlowly("2", 100)
	s.must(writer.EndTransaction(t.Context(), kgo.TryAbort))
	s.awaitEnd("named")
	s.wantName("2", "bo")
	s.wantInOrder("bo", 102)
}

// The condition is slow, so the release takes many commits.
func TestCachedHitsStayBehindTheParkedRecordsOfTheirKey(t *testing.T) {
	t.Parallel()
	const misses, slowCondition = 1000, " WHERE MD5(REPEAT(c.name, 400000)) <> ''"
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restarts=", restarts), func(t *testing.T) {
			t.Parallel()
			plugin := eagerPlugin()
			queries.SetLimits(plugin, blocks.Limits{Entries: 2, BlockBytes: 64})
			s := newCachingShop(t, plugin, "customers", slowCondition)
			s.order("2", misses)
			s.order("3", 1) // it stays parked
			s.awaitWaiting("named", misses+1)
			if restarts {
				s.must(s.call(t.Context(), http.MethodPost, "/connectors/named/tasks/0/restart", nil, nil))
			}
			s.awaitCache()
			s.produce(customerOf(2, "bo"))
			s.orderSlowly("2", 100)
			s.awaitCache()
			s.awaitWaiting("named", 1)
			before := s.repartitioned()
			s.wantName("2", "bo")
			if s.repartitioned() > before {
				t.Error("the new row is not cached")
			}
			s.wantInOrder("bo", misses+101)
		})
	}
}

func TestTableThatOutgrowsItsCacheTakesTheRepartition(t *testing.T) {
	t.Parallel()
	plugin := eagerPlugin()
	queries.LimitCache(plugin, 10_000, time.Minute)
	s := newCachingShop(t, plugin, "customers")
	var customers []kgo.Record
	for id := 2; id <= 100; id++ {
		customers = append(customers, customerOf(id, fmt.Sprint("c", id)))
	}
	s.produce(customers...)
	before := s.repartitioned()
	s.order("1", 100)
	s.wantName("100", "c100")
	if sent := s.repartitioned() - before; sent < 101 {
		t.Errorf("the repartition topic has got only %d offsets", sent)
	}
	s.awaitEmptyCache()
}

func TestUnusedCacheIsDropped(t *testing.T) {
	t.Parallel()
	plugin := eagerPlugin()
	queries.LimitCache(plugin, 10_000, 2*time.Second)
	s := newCachingShop(t, plugin, "customers")
	s.awaitEmptyCache()
	s.produce(customerOf(1, "anna"))
	s.wantName("1", "anna")
	s.awaitCache()
}

// The new topic has as many records as the old one.
func TestCacheAnswersNothingAfterItsTableIsCreatedAgain(t *testing.T) {
	t.Parallel()
	s := newCachingShop(t, eagerPlugin(), "customers")
	before := s.repartitioned()
	_, err := kadm.NewClient(s.cluster.Client).DeleteTopic(t.Context(), "customers")
	s.must(err)
	s.createTopic("customers", 1, "compact")
	s.cluster.Client.PurgeTopicsFromClient("customers")
	s.produce(customerOf(1, "anna"))
	s.order("1", 1)
	s.awaitEmptyCache()
	s.awaitState("named", "FAILED")
	if len(s.results()) == s.orders && s.repartitioned() == before {
		t.Error("the cache has answered with a row of the old topic")
	}
}

// addWorker returns once the second worker has joined the first.
func (s *site) addWorker(plugin *connect.Plugin, dial kit.Dial) {
	broker := s.cluster.Client.OptValue(kgo.SeedBrokers).([]string)[0]
	s.isPair.Store(true)
	workertest.StartWith(s.T, broker, func(o *worker.Options) {
		o.Plugins, o.Access = append(o.Plugins, plugin), kit.AccessThrough(broker, dial)
		o.NodesBelow = s.nodesBelow
	})
	harness.Retry(s, func() error {
		groups, err := kadm.NewClient(s.cluster.Client).DescribeGroups(s.Context(), "connect-cluster")
		if group := groups["connect-cluster"]; err == nil && (group.State != "Stable" || len(group.Members) < 2) {
			return errors.New("the worker has not joined")
		}
		return err
	})
}

// Two workers share the query. Each version of a row has the id of the next order as its name.
// Some customers get their first row only after their first orders.
func TestCachedLookupIsFreshOrderedAndExactlyOnceAcrossKills(t *testing.T) {
	t.Parallel()
	const rounds, customers = 150, 12
	plugin, k, random := eagerPlugin(), &killer{}, rand.New(rand.NewPCG(*firstSeed, 2))
	queries.SetLimits(plugin, blocks.Limits{Entries: 2, BlockBytes: 64})
	s := &cachingShop{site: newSiteWith(t, plugin, k.dial), plugin: plugin, orders: 1}
	k.client = s.cluster.Client
	k.kills.Store(maxKills)
	s.addWorker(eagerPlugin(), k.dial)
	s.createTopic("orders", 2, "delete")
	s.createTopic("customers", 1, "compact")
	s.produce(customerOf(1, "ann"), orderOf(0, "1", 0))
	s.run(fmt.Sprintf(namedOrders, "customers"))
	versions, customerOfOrder, oldest := map[int]string{}, map[int]int{}, map[int]string{}
	update := func(customer int) {
		versions[customer] = fmt.Sprintf("v%06d", s.orders)
		s.produce(customerOf(customer, versions[customer]))
	}
	for round := range rounds {
		if round%30 == 0 {
			k.kills.Store(maxKills)
			s.awaitCache()
			k.kills.Store(maxKills - 1)
		}
		if random.IntN(4) == 0 {
			update(2 + random.IntN(customers))
		}
		for range 5 {
			customer := 2 + random.IntN(customers)
			customerOfOrder[s.orders], oldest[s.orders] = customer, versions[customer]
			s.order(fmt.Sprint(customer), 1)
		}
		time.Sleep(20 * time.Millisecond)
	}
	for customer := range customers {
		update(2 + customer)
	}
	s.awaitValues("named", []string{fmt.Sprint(s.orders)}, func() []string { return []string{fmt.Sprint(len(s.results()))} })
	previous := map[int]namedOrder{}
	for _, r := range s.results() {
		customer, isCounted := customerOfOrder[r.ID]
		if last := previous[customer]; isCounted && (r.ID <= last.ID || r.Name < last.Name || r.Name < oldest[r.ID] || r.Name == "") {
			t.Errorf("%v follows %v, and was written after the version %q", r, last, oldest[r.ID])
		}
		previous[customer] = r
	}
}

func TestOnlyALookupWithoutOtherStepsHasACache(t *testing.T) {
	t.Parallel()
	s := newShop(t, eagerPlugin())
	const join = " FROM orders o JOIN customers c ON c.id = o.customer"
	for selection, want := range map[string]bool{
		"o.id, c.name" + join + " WHERE o.id > 1 AND c.name <> 'bo'":                                       true,
		"o.id, c.name FROM orders o JOIN " + currentCustomers + " c ON c.id = o.customer":                  true,
		"o.id, c.name FROM orders o JOIN customers FOR SYSTEM_TIME AS OF o._timestamp c ON c.id = o.id":    false,
		"o.id, d.name" + join + " JOIN customers d ON d.id = o.id":                                         false,
		"o.id, c.name" + join + " EMIT FIRST PER name EVERY INTERVAL '1' HOUR":                             false,
		"c.name, COUNT(*) AS n FROM orders o JOIN " + currentCustomers + " c ON c.id = o.id GROUP BY name": false,
	} {
		plan := strings.Join(s.run("EXPLAIN CREATE TABLE q AS SELECT "+selection), "")
		if strings.Contains(plan, "the rows of customers on each worker") != want {
			t.Errorf("%s has the plan %s", selection, plan)
		}
	}
}
