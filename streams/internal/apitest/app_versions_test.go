package streams_test

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/gregorhq/gregor/streams"
	"github.com/gregorhq/gregor/streams/serde"
	"github.com/gregorhq/gregor/streams/serde/avro"
	"github.com/gregorhq/gregor/streams/serde/jsonschema"
	"github.com/gregorhq/gregor/streams/serde/registry"
	"github.com/gregorhq/gregor/streams/serde/registrytest"
)

// appVersion describes an application that adds up payments, each with the weight that a table has for its key.
type appVersion struct {
	Input         string
	Table, Rows   string // the topic and the store of the table; without a topic, each weight is 1
	Forwards      bool   // the table is also written to an output
	Repartitioned bool
	Totals        string // the store of the sums
	Encoding      int
	Shape         int  // of the values in that store
	Counts        bool // a second store counts the payments
	Stateless     bool // it only copies the payments
}

var tableWeights = map[string]int64{"": 1, "customers": 2, "customers2": 3}

func (v appVersion) changed(r *rand.Rand) appVersion {
	pick := func(values ...string) string { return values[r.IntN(len(values))] }
	switch r.IntN(13) {
	case 0:
		v.Input = pick("payments", "payments2")
	case 1:
		v.Table = pick("", "customers", "customers2")
	case 2, 3:
		v.Rows = pick("rows", "rows2", "rows3")
	case 4:
		v.Forwards = !v.Forwards
	case 5:
		v.Repartitioned = !v.Repartitioned
	case 6:
		v.Totals = pick("totals", "sums", "sums2")
	case 7:
		v.Encoding = r.IntN(3)
	case 8, 9:
		v.Shape = r.IntN(5)
	case 10:
		v.Counts = !v.Counts
	case 11, 12:
		v.Stateless = !v.Stateless
	}
	return v
}

type storeReader func(*instance) (map[string]string, error)

// sumInto adds a store whose values have the sum in their field N.
func sumInto[V any](v appVersion, client *registry.Client, weights *streams.Stream[string, string]) storeReader {
	values := []serde.Serde[V]{serde.JSON[V](), avro.Must[V](client), jsonschema.Must[V](client)}[v.Encoding]
	store := streams.NewKVStore(v.Totals, plain, values)
	sum := func(of *V) reflect.Value { return reflect.ValueOf(of).Elem().FieldByName("N") }
	streams.Aggregate(weights.GroupByKey(), func() (zero V) { return zero }, func(_, weight string, total V) V {
		n, _ := strconv.ParseInt(weight, 10, 64)
		sum(&total).SetInt(sum(&total).Int() + n)
		return total
	}, store)
	return func(r *instance) (map[string]string, error) {
		return rowsIn(r, store, func(total V) string { return fmt.Sprint(sum(&total).Int()) })
	}
}

func (v appVersion) build(b *streams.Builder, client *registry.Client) map[string]storeReader {
	readers := map[string]storeReader{}
	payments := stream(b, v.Input)
	if v.Repartitioned {
		payments = payments.Repartition()
	}
	if v.Stateless {
		payments.To(topicOf("out"))
		return readers
	}
	if v.Counts {
		payments.GroupByKey().Count(counts("counts"))
		readers["counts"] = func(r *instance) (map[string]string, error) {
			return rowsIn(r, counts("counts"), func(n int64) string { return fmt.Sprint(n) })
		}
	}
	if v.Table != "" {
		rows := table(b, v.Table, kv(v.Rows))
		payments = streams.JoinStreamTable(payments, rows, rowOf)
		readers[v.Rows] = func(r *instance) (map[string]string, error) { return rowsIn(r, kv(v.Rows), same) }
		if v.Forwards {
			rows.ToStream().To(topicOf("out"))
		}
	}
	readers[v.Totals] = []func(appVersion, *registry.Client, *streams.Stream[string, string]) storeReader{
		sumInto[withN], sumInto[withNote], sumInto[withRequired], sumInto[withCount], sumInto[withAlias],
	}[v.Shape](v, client, payments)
	return readers
}

// paymentKeys returns the keys of an input. One is its own, so that a store with rows of the other input never looks right.
func paymentKeys(input string) []string { return []string{"a", "b", input} }

// tableKeys returns the keys of a table: those of both inputs, and one of its own.
func tableKeys(topic string) []string { return append(paymentKeys(topic), "payments", "payments2") }

// freshRows returns what a store holds after a fresh run over a number of payments for each key.
func (v appVersion) freshRows(store string, payments int64) map[string]string {
	keys, value := tableKeys(v.Table), tableWeights[v.Table]
	switch store {
	case "counts":
		keys, value = paymentKeys(v.Input), payments
	case v.Totals:
		keys, value = paymentKeys(v.Input), payments*tableWeights[v.Table]
	}
	rows := map[string]string{}
	for _, key := range keys {
		rows[key] = fmt.Sprint(value)
	}
	return rows
}

// Each deploy either gives the results of a fresh run, or names the store in a refusal or a warning. It names no store
// whose results would have been right. GREGOR_TEST_ROUNDS multiplies the number of seeds.
func TestDeploysAreRightOrReported(t *testing.T) {
	t.Parallel()
	rounds, _ := strconv.Atoi(os.Getenv("GREGOR_TEST_ROUNDS"))
	for seed := range uint64(12 * max(rounds, 1)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			deployAndRollBack(t, rand.New(rand.NewPCG(seed, 0)))
		})
	}
}

func deployAndRollBack(t *testing.T, random *rand.Rand) {
	older := appVersion{Input: "payments", Table: "customers", Rows: "rows", Totals: "totals", Encoding: random.IntN(3)}
	for range 3 {
		older = older.changed(random)
	}
	newer := older.changed(random)
	for newer == older || random.IntN(2) == 0 {
		newer = newer.changed(random)
	}
	d := &deploys{
		cluster: startCluster(t, map[string]int32{"payments": 2, "payments2": 2, "customers": 2, "customers2": 2, "out": 1}),
		client:  registrytest.Start(t).Client,
		config:  streams.Config{AtLeastOnce: random.IntN(2) != 0, CommitInterval: ms(20)},
		told:    map[string]bool{},
	}
	for _, topic := range []string{"customers", "customers2"} {
		for _, key := range tableKeys(topic) {
			d.send(topic, key, fmt.Sprint(tableWeights[topic]), 1)
		}
	}
	sameValues := older.Encoding == newer.Encoding && older.Shape == newer.Shape
	for i, v := range []appVersion{older, newer, older, newer} {
		if i == 0 || !sameValues || random.IntN(4) > 0 { // a format counts as written once a version has run
			d.pay()
		}
		if i > 0 && random.IntN(4) == 0 {
			t.Log("the offsets expire")
			d.loseOffsets()
		}
		t.Logf("deploying %+v", v)
		d.sharesRepartition = i >= 2 && older.Repartitioned && newer.Repartitioned && older.Input != newer.Input
		if !d.deploy(v) {
			return
		}
	}
}

// deploys is the life of one application.
type deploys struct {
	*cluster
	client   *registry.Client
	config   streams.Config
	payments int64           // for each key
	told     map[string]bool // the stores that the user knows to be wrong

	sharesRepartition bool // a version returns after another has used its repartition topic for a different input
}

var missedRepartition = regexp.MustCompile(`^the store is stale: it lacks the records of \S+-repartition that`)

// isDoubt reports whether a change may concern a right store. The records of a repartition topic do not say which input they
// came from, and are deleted once read. So those that were read while a store was away may have been its own backlog.
func (d *deploys) isDoubt(c streams.StateChange) bool {
	return d.sharesRepartition && missedRepartition.MatchString(c.Difference)
}

func (d *deploys) pay() {
	d.payments++
	for _, topic := range []string{"payments", "payments2"} {
		for _, key := range paymentKeys(topic) {
			d.send(topic, key, "1", time.Now().UnixMilli())
		}
	}
	d.flush()
}

// start starts a version. It returns an error if the instance ends by itself.
func (d *deploys) start(v appVersion, config streams.Config) (r *instance, readers map[string]storeReader, err error) {
	r = d.run(config, func(b *streams.Builder) { readers = v.build(b, d.client) })
	waitUntil(d.t, "the end of the input", func() bool {
		m := r.app.Metrics()
		done := r.app.State() == streams.StateRunning && len(m.Tasks) > 0
		for _, task := range m.Tasks {
			for _, in := range task.Inputs {
				ends, err := d.admin.ListEndOffsets(d.t.Context(), in.Topic)
				end, ok := ends.Lookup(in.Topic, in.Partition)
				done = done && err == nil && ok && end.Err == nil && in.Committed >= end.Offset
			}
		}
		return done && len(m.Restoring) == 0 || r.app.State() == streams.StateFailed
	})
	if r.app.State() == streams.StateFailed {
		err = r.wantFailure()
	}
	return r, readers, err
}

// deploy runs a version to the end of its input, in spite of a refusal. It returns false if the rows cannot be read.
func (d *deploys) deploy(v appVersion) bool {
	var log deployLog
	config := d.config
	config.Logger = log.logger(d.t)
	var calledWrong []string
	r, readers, err := d.start(v, config)
	if refusal, ok := errors.AsType[*streams.StateError](err); ok {
		d.t.Log(err)
		for _, c := range refusal.Changes {
			config.AllowStateChanges = append(config.AllowStateChanges, c.Name)
			if !d.isDoubt(c) {
				calledWrong = append(calledWrong, c.Name)
			}
		}
		r, readers, err = d.start(v, config)
	}
	defer r.close()
	calledWrong = append(calledWrong, log.warnedStores()...)
	named := append(log.warnedStores(), config.AllowStateChanges...)
	if err != nil {
		if !errors.As(err, new(*streams.RecordError)) || !slices.Contains(named, v.Totals) && !d.told[v.Totals] {
			d.t.Fatal(err)
		}
		return false
	}
	wrongTable := v.Table != "" && (d.told[v.Rows] || slices.Contains(named, v.Rows))
	for _, store := range slices.Sorted(maps.Keys(readers)) {
		got, err := readers[store](r)
		want := v.freshRows(store, d.payments)
		isRight, isNamed := err == nil && maps.Equal(got, want), slices.Contains(named, store)
		switch {
		case d.told[store], store == v.Totals && wrongTable:
			d.told[store] = true
		case isRight && slices.Contains(calledWrong, store):
			d.t.Fatalf("%s was named, but is right: %v", store, got)
		case !isRight && !isNamed:
			d.t.Fatalf("%s was not named, but has %v, want %v (%v)", store, got, want, err)
		default:
			d.told[store] = !isRight
		}
	}
	return true
}
