package datagen

import (
	"fmt"
	"math"
	"math/rand/v2"
	"time"

	"github.com/gregorhq/gregor/connect"
)

// kind defines the fields of one kind of record, and how their values are generated.
type kind struct {
	schema   *connect.Schema
	keyField int
	values   []value // one for each field
}

// value generates the value of a field for the record with the given number and time.
type value func(random *rand.Rand, number int64, now time.Time) any

func (k *kind) key() connect.Field { return k.schema.Fields[k.keyField] }

func (k *kind) record(random *rand.Rand, number int64, now time.Time) *connect.Struct {
	s := connect.NewStruct(k.schema)
	for i, v := range k.values {
		s.Values[i] = v(random, number, now)
	}
	return s
}

// field describes one field of a generated record.
type field struct {
	name   string
	schema *connect.Schema
	value  value
}

func newKind(name, key string, fields ...field) *kind {
	k := &kind{schema: &connect.Schema{Type: connect.TypeStruct, Name: "gregor.datagen." + name}}
	for i, f := range fields {
		k.schema.Fields = append(k.schema.Fields, connect.Field{Name: f.name, Schema: f.schema})
		k.values = append(k.values, f.value)
		if f.name == key {
			k.keyField = i
		}
	}
	return k
}

var (
	text    = &connect.Schema{Type: connect.TypeString}
	integer = &connect.Schema{Type: connect.TypeInt32}
	long    = &connect.Schema{Type: connect.TypeInt64}
	double  = &connect.Schema{Type: connect.TypeFloat64}
)

func now(_ *rand.Rand, _ int64, t time.Time) any { return t.UnixMilli() }

func count(_ *rand.Rand, number int64, _ time.Time) any { return number }

func count32(_ *rand.Rand, number int64, _ time.Time) any { return int32(number) }

func oneOf(texts ...string) value {
	return func(random *rand.Rand, _ int64, _ time.Time) any { return texts[random.IntN(len(texts))] }
}

// numberedText generates strings such as User_3.
func numberedText(prefix string, most int) value {
	return func(random *rand.Rand, _ int64, _ time.Time) any {
		return fmt.Sprintf("%s_%d", prefix, 1+random.IntN(most))
	}
}

func between(from, to int) value {
	return func(random *rand.Rand, _ int64, _ time.Time) any { return int32(from + random.IntN(to-from+1)) }
}

// amount generates numbers with two decimal places.
func amount(from, to float64) value {
	return func(random *rand.Rand, _ int64, _ time.Time) any {
		return math.Round((from+random.Float64()*(to-from))*100) / 100
	}
}

var places = [][2]string{{"Lindau", "Bavaria"}, {"Bergen", "Vestland"}, {"Girona", "Catalonia"}, {"Utrecht", "Utrecht"}, {"Annecy", "Savoy"}, {"Udine", "Friuli"}, {"Graz", "Styria"}, {"Cork", "Munster"}}

var addressSchema = &connect.Schema{Type: connect.TypeStruct, Name: "gregor.datagen.address", Fields: []connect.Field{{Name: "city", Schema: text}, {Name: "state", Schema: text}, {Name: "zipcode", Schema: long}}}

func address(random *rand.Rand, _ int64, _ time.Time) any {
	place := places[random.IntN(len(places))]
	return connect.NewStruct(addressSchema).Set("city", place[0]).Set("state", place[1]).Set("zipcode", int64(10000+random.IntN(90000)))
}

var users = numberedText("User", 9)

// kinds maps each value of the quickstart option to a kind of record.
var kinds = map[string]*kind{
	"orders": newKind("orders", "orderid",
		field{"ordertime", long, now}, field{"orderid", integer, count32}, field{"itemid", text, numberedText("Item", 500)},
		field{"orderunits", double, amount(1, 10)}, field{"address", addressSchema, address}),
	"users": newKind("users", "userid",
		field{"registertime", long, now}, field{"userid", text, users}, field{"regionid", text, numberedText("Region", 9)},
		field{"gender", text, oneOf("FEMALE", "MALE", "OTHER")}),
	"pageviews": newKind("pageviews", "viewtime",
		field{"viewtime", long, now}, field{"userid", text, users}, field{"pageid", text, numberedText("Page", 99)}),
	"stock_trades": newKind("stock_trades", "symbol",
		field{"side", text, oneOf("BUY", "SELL")}, field{"quantity", integer, between(1, 5000)}, field{"symbol", text, oneOf("GRGR", "SAMS", "PRAG", "BEET", "CSTL", "TRIL")},
		field{"price", integer, between(5, 1000)}, field{"account", text, oneOf("ABC123", "KLM456", "XYZ789")}, field{"userid", text, users}),
	"ratings": newKind("ratings", "rating_id",
		field{"rating_id", long, count}, field{"user_id", integer, between(1, 20)}, field{"stars", integer, between(1, 5)}, field{"rating_time", long, now},
		field{"channel", text, oneOf("web", "app", "phone")}, field{"message", text, oneOf("arrived early", "would buy again", "the box was damaged", "no answer to my question", "works as described")}),
	"transactions": newKind("transactions", "transaction_id",
		field{"transaction_id", long, count}, field{"card_id", long, func(random *rand.Rand, _ int64, _ time.Time) any { return 1 + random.Int64N(20) }},
		field{"user_id", text, users}, field{"purchase_id", long, count}, field{"store_id", integer, between(1, 7)}, field{"amount", double, amount(1, 200)}),
}
