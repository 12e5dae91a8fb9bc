package nexmark

import (
	"encoding/json"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregorhq/gregor/internal/service/schema"
)

const bidSchema = `{"type": "record", "name": "Bid", "fields": [
	{"name": "auction", "type": "long"},
	{"name": "bidder", "type": "long"},
	{"name": "price", "type": "long"},
	{"name": "channel", "type": "string"},
	{"name": "url", "type": "string"},
	{"name": "dateTime", "type": {"type": "long", "logicalType": "timestamp-millis"}},
	{"name": "extra", "type": "string"}]}`

// IsInAvro reports whether a table's topic has Avro instead of JSON.
func (t Topics) IsInAvro(table string) bool { return t.BidRegistry != "" && table == "bid" }

// registerBids returns the id of their schema.
func (t Topics) registerBids() int {
	client, err := sr.NewClient(sr.URLs(t.BidRegistry))
	t.Cluster.Check(err)
	registered, err := client.CreateSchema(t.Cluster.Context(), t.Prefix+"bid-value", sr.Schema{Schema: bidSchema})
	t.Cluster.Check(err)
	return registered.ID
}

// bidInAvro converts a bid from JSON to Confluent's wire format.
func bidInAvro(text []byte, schemaID int) ([]byte, error) {
	var bid struct {
		Auction, Bidder, Price        int64
		Channel, URL, DateTime, Extra string
	}
	if err := json.Unmarshal(text, &bid); err != nil {
		return nil, err
	}
	at, err := time.Parse(timeLayout, bid.DateTime)
	if err != nil {
		return nil, err
	}
	out := schema.AppendID(make([]byte, 0, len(text)), schemaID)
	out = schema.AppendLong(out, bid.Auction)
	out = schema.AppendLong(out, bid.Bidder)
	out = schema.AppendLong(out, bid.Price)
	out = schema.AppendBytes(out, bid.Channel)
	out = schema.AppendBytes(out, bid.URL)
	out = schema.AppendLong(out, at.UnixMilli())
	return schema.AppendBytes(out, bid.Extra), nil
}
