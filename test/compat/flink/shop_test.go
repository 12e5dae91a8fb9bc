//go:build integration

package flink

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/service/schema"
	"github.com/gregorhq/gregor/test/harness"
)

const paymentSchema = `{"type":"record","name":"record","namespace":"org.apache.flink.avro.generated","fields":[
	{"name":"id","type":"long"},{"name":"account","type":"string"},
	{"name":"amount","type":{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}},
	{"name":"paid","type":{"type":"long","logicalType":"timestamp-millis"}},
	{"name":"card","type":{"type":"record","name":"record_card","fields":[{"name":"brand","type":"string"},{"name":"digits","type":"int"}]}}]}`

const shopOrders, shopCustomers = 300, 12

var shopOpens = time.Date(2024, 5, 1, 8, 0, 0, 0, time.UTC)

// shop collects the inputs of the scripts. They are the same for each node.
type shop struct {
	*harness.Cluster
	random  *rand.Rand
	records []*kgo.Record
}

func (s *shop) add(topic string, partition int, key, value []byte) {
	at := shopOpens.Add(time.Duration(len(s.records)) * 1010 * time.Millisecond)
	s.records = append(s.records, &kgo.Record{Topic: topic, Partition: int32(partition % 2), Key: key, Value: value, Timestamp: at})
}

func (s *shop) write() {
	client := s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer client.Close()
	s.Check(client.ProduceSync(s.Context(), s.records...).FirstErr())
}

func fillShop(c *harness.Cluster) {
	s := &shop{Cluster: c, random: rand.New(rand.NewPCG(1, 2))}
	for _, topic := range []string{"shop.orders", "shop.payments", "shop.tiers", "db.public.customers", "db.public.invoices",
		"db.shared", "db.keyless", "shop.mixed", "shop.readings"} {
		c.Run("gregor topic create %s -p 2 -c retention.ms=-1", topic)
	}
	s.addOrders()
	s.addPayments()
	s.addChanges("db.public.customers", shopCustomers, func(id int) string {
		return fmt.Sprintf(`{"id":%d,"name":"n%[1]d","country":%q}`, id, []string{"DE", "FR", "日本", "IN"}[s.random.IntN(4)])
	})
	s.addChanges("db.public.invoices", 80, func(id int) string {
		return fmt.Sprintf(`{"id":%d,"customer":%d,"cents":%d}`, id, s.random.IntN(shopCustomers), s.random.IntN(9000)-1000)
	})
	for customer := range shopCustomers - 2 {
		s.add("shop.tiers", customer, fmt.Appendf(nil, `{"customer":%d}`, customer), []byte(`{"tier":"basic"}`))
	}
	s.addSharedKeys()
	s.addReadings()
	s.write()
}

func (s *shop) addOrders() {
	for id := range shopOrders {
		placed := shopOpens.Add(time.Duration(id) * 61250 * time.Millisecond).Format("2006-01-02 15:04:05.999")
		city, tags := []string{"Köln", "Ulm", `"Quoted"`}[s.random.IntN(3)], []string{`[]`, `["gift"]`, `["a","b"]`}[s.random.IntN(3)]
		s.add("shop.orders", id, []byte("ignored"), fmt.Appendf(nil,
			`{"order_id":%d,"customer":%d,"quantity":%d,"price":%d.%02d,"address":{"city":%q,"zip":null},"tags":%s,"placed":%q,"unused":1}`,
			id, s.random.IntN(shopCustomers), 1+s.random.IntN(8), s.random.IntN(90), s.random.IntN(100), city, tags, placed))
	}
}

func (s *shop) addPayments() {
	registry, err := sr.NewClient(sr.URLs(registryOf(s.Cluster)))
	s.Check(err)
	registered, err := registry.CreateSchema(s.Context(), "shop.payments-value", sr.Schema{Schema: paymentSchema})
	s.Check(err)
	parsed, err := schema.Parse(schema.Source{Format: schema.Avro, Text: paymentSchema})
	s.Check(err)
	for id := range 100 {
		paid := shopOpens.Add(time.Duration(id) * 1234567 * time.Millisecond).Format(time.RFC3339Nano)
		encoded, err := parsed.Encode(fmt.Appendf(nil, `{"id":%d,"account":"é%d","amount":"%d.%02d","paid":%q,"card":{"brand":"v","digits":%d}}`,
			id, s.random.IntN(5), s.random.IntN(100), s.random.IntN(100), paid, s.random.IntN(10000)), schema.Readable)
		s.Check(err)
		s.add("shop.payments", id, nil, append(schema.AppendID(nil, registered.ID), encoded...))
	}
}

// addChanges creates, updates and deletes the rows of a table.
func (s *shop) addChanges(topic string, ids int, newRow func(id int) string) {
	rows := map[int]string{}
	for range 5 * ids {
		id := s.random.IntN(ids)
		before, after, op := rows[id], newRow(id), "u"
		if rows[id] = after; before == "" {
			before, op = "null", "c"
		} else if s.random.IntN(5) == 0 {
			after, op, rows[id] = "null", "d", ""
		}
		key := fmt.Appendf(nil, `{"id":%d}`, id)
		s.add(topic, id, key, fmt.Appendf(nil, `{"before":%s,"after":%s,"source":{"ts_ms":1714550400000},"op":%q}`, before, after, op))
		if op == "d" {
			s.add(topic, id, key, nil)
		}
	}
}

// changeTiers updates a row, deletes one, filters one out, and adds one.
func changeTiers(c *harness.Cluster) {
	s := &shop{Cluster: c}
	for customer, value := range map[int][]byte{1: []byte(`{"tier":"gold"}`), 2: nil, 3: []byte(`{"tier":"none"}`), 11: []byte(`{"tier":"new"}`)} {
		s.add("shop.tiers", customer, fmt.Appendf(nil, `{"customer":%d}`, customer), value)
	}
	s.write()
}
