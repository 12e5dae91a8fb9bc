package copycheck

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/debezium"
)

// prefixHeader has the topic.prefix of the source that has written a record.
const prefixHeader = "__debezium.context.connectorLogicalName"

// TableOf returns the table, such as public.orders, whose change a sink's record is. It returns "" for other records. Converters
// give a change event different forms, and a transformation may have left only its row.
func TableOf(r *connect.Record) string {
	if table := cmp.Or(debezium.TableOf(r.Value), tableInJSON(r.Value)); table != "" {
		return table
	}
	for _, h := range r.Headers {
		if prefix, _ := h.Value.(string); h.Name == prefixHeader {
			if table, isUnrouted := strings.CutPrefix(r.Origin, prefix+"."); isUnrouted && strings.Contains(table, ".") {
				return table
			}
		}
	}
	return ""
}

// tableInJSON returns the table of a change event without a schema.
func tableInJSON(value any) string {
	var text []byte
	switch v := value.(type) {
	case string:
		text = []byte(v)
	case []byte:
		text = v
	case map[string]any:
		text, _ = json.Marshal(map[string]any{"op": v["op"], "source": v["source"], "payload": v["payload"]})
	}
	type event struct {
		Op     string
		Source struct{ DB, Schema, Table string }
	}
	var forms struct {
		event
		Payload event
	}
	_ = json.Unmarshal(text, &forms) // any other value is no event
	e := cmp.Or(forms.event, forms.Payload)
	if e.Op == "" || e.Source.Table == "" {
		return ""
	}
	return cmp.Or(e.Source.Schema, e.Source.DB) + "." + e.Source.Table
}

// Origin returns the topic that a sink's record was read from.
func Origin(r *connect.Record) string { return cmp.Or(r.Origin, r.Topic) }

// Samples returns one record for each topic of a batch, with a value if there is such a record.
func Samples(batch []*connect.Record) map[string]*connect.Record {
	samples := map[string]*connect.Record{}
	for i, r := range batch {
		if i > 0 && r.Origin == batch[i-1].Origin && batch[i-1].Value != nil {
			continue
		}
		if known := samples[Origin(r)]; known == nil || known.Value == nil {
			samples[Origin(r)] = r
		}
	}
	return samples
}
