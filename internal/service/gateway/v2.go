package gateway

import (
	"encoding/json"
	"errors"
	"mime"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// v2Type is the content type of requests and responses without records. If a message has records, its content type also
// names their format, as in application/vnd.kafka.json.v2+json.
const v2Type = "application/vnd.kafka.v2+json"

// formats maps the format names in v2 content types to their equivalents in v3 requests.
var formats = map[string]string{"binary": binaryContent, "json": jsonContent, "avro": "AVRO", "jsonschema": "JSONSCHEMA", "protobuf": "PROTOBUF"}

func (g *Gateway) handleV2() {
	const instance = "/consumers/{group}/instances/{instance}"
	for pattern, answer := range map[string]func(*call) error{ // any order
		"GET /{$}":                       (*call).getRoot,
		"GET /brokers":                   (*call).getBrokers,
		"GET /topics":                    (*call).getTopicNames,
		"GET /topics/{topic}":            (*call).getTopicV2,
		"POST /topics/{topic}":           (*call).produceV2,
		"GET /topics/{topic}/partitions": (*call).getPartitionsV2,
		"GET /topics/{topic}/partitions/{partition}":         (*call).getPartitionV2,
		"POST /topics/{topic}/partitions/{partition}":        (*call).produceV2,
		"GET /topics/{topic}/partitions/{partition}/offsets": (*call).getOffsets,
	} {
		g.handle(pattern, func(c *call) error { return explainV2(answer(c)) })
	}
	g.handleGroup("POST /consumers/{group}", (*call).createConsumer)
	for pattern, answer := range map[string]func(*call, *consumer) error{ // any order
		"DELETE ":                   (*call).deleteConsumer,
		"GET /subscription":         (*call).getSubscription,
		"POST /subscription":        (*call).subscribe,
		"DELETE /subscription":      (*call).unsubscribe,
		"GET /assignments":          (*call).getAssignments,
		"POST /assignments":         (*call).assign,
		"GET /records":              (*call).readRecords,
		"GET /offsets":              (*call).getCommitted,
		"POST /offsets":             (*call).commitOffsets,
		"POST /positions":           (*call).seek,
		"POST /positions/beginning": (*call).seekToBeginning,
		"POST /positions/end":       (*call).seekToEnd,
	} {
		method, path, _ := strings.Cut(pattern, " ")
		g.handleGroup(method+" "+instance+path, func(c *call) error { return c.withConsumer(answer) })
	}
}

// explainV2 translates errors whose code differs between v2 and v3. It returns all other errors, and nil, unchanged.
func explainV2(err error) error {
	var missing *admin.NotFoundError
	switch {
	case errors.As(err, &missing) && missing.Kind == "topic", errors.Is(err, kerr.UnknownTopicOrPartition):
		return httpapi.NewError(40401, "Topic not found.")
	}
	return err
}

// replyV2 sends a response that contains no records.
func (c *call) replyV2(answer any) error {
	if !c.accepts(v2Type) {
		return httpapi.NewError(http.StatusNotAcceptable, "HTTP 406 Not Acceptable")
	}
	reply(c.w, http.StatusOK, v2Type, answer)
	return nil
}

// accepts reports whether the client accepts a content type. All v2 content types are JSON, so only the record format
// matters.
func (c *call) accepts(contentType string) bool {
	accept := c.r.Header.Get("Accept")
	if accept == "" {
		return true
	}
	for one := range strings.SplitSeq(accept, ",") {
		name, _, err := mime.ParseMediaType(one)
		if err == nil && (name == contentType || slices.Contains([]string{"*/*", "application/*", jsonType, v2Type, "application/vnd.kafka+json"}, name) ||
			contentType == v2Type && strings.HasPrefix(name, "application/vnd.kafka.")) {
			return true
		}
	}
	return false
}

func (c *call) getRoot() error { return c.replyV2(object{}) }

func (c *call) getBrokers() error {
	brokers, err := c.serving()
	if err != nil {
		return err
	}
	ids := []int32{}
	for _, b := range brokers {
		ids = append(ids, b.ID)
	}
	return c.replyV2(object{"brokers": ids})
}

func (c *call) getTopicNames() error {
	topics, err := c.brokers.Topics(c.r.Context())
	if err != nil {
		return err
	}
	names := []string{}
	for _, t := range topics {
		names = append(names, t.Name)
	}
	return c.replyV2(names)
}

// partitionV2 is a partition in the v2 API.
type partitionV2 struct {
	Partition int32       `json:"partition"`
	Leader    int32       `json:"leader"`
	Replicas  []replicaV2 `json:"replicas"`
}

type replicaV2 struct {
	Broker int32 `json:"broker"`
	Leader bool  `json:"leader"`
	InSync bool  `json:"in_sync"`
}

func newPartitionV2(p admin.Partition) partitionV2 {
	v := partitionV2{p.Partition, p.Leader, []replicaV2{}}
	for _, id := range p.Replicas {
		v.Replicas = append(v.Replicas, replicaV2{id, id == p.Leader, slices.Contains(p.ISR, id)})
	}
	return v
}

func newPartitionsV2(t admin.Topic) []partitionV2 {
	all := make([]partitionV2, len(t.Partitions))
	for i, p := range t.Partitions {
		all[i] = newPartitionV2(p)
	}
	return all
}

func (c *call) getTopicV2() error {
	topic, err := c.topic()
	if err != nil {
		return err
	}
	configs, err := c.brokers.Configs(c.r.Context(), admin.TopicResource(topic.Name))
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) { // some clients may see the topic, but not its configs
		return err
	}
	values := map[string]*string{}
	for _, one := range configs {
		values[one.Key] = one.Value
	}
	return c.replyV2(object{"name": topic.Name, "configs": values, "partitions": newPartitionsV2(topic)})
}

func (c *call) getPartitionsV2() error {
	topic, err := c.topic()
	if err != nil {
		return err
	}
	return c.replyV2(newPartitionsV2(topic))
}

func (c *call) getPartitionV2() error {
	p, err := c.partition()
	if err != nil {
		return err
	}
	return c.replyV2(newPartitionV2(p))
}

func (c *call) getOffsets() error {
	p, err := c.partition()
	if err != nil {
		return err
	}
	starts, err := c.brokers.StartOffsets(c.r.Context(), p.Topic)
	if err != nil {
		return err
	}
	ends, err := c.brokers.EndOffsets(c.r.Context(), p.Topic)
	if err != nil {
		return err
	}
	start, err := starts.Of(p.Topic, p.Partition)
	if err != nil {
		return err
	}
	end, err := ends.Of(p.Topic, p.Partition)
	if err != nil {
		return err
	}
	return c.replyV2(object{"beginning_offset": start, "end_offset": end})
}

// produceRequestV2 contains records, which all have the same format.
type produceRequestV2 struct {
	Records items[struct {
		consumedFields
		Key       json.RawMessage `json:"key"`
		Value     json.RawMessage `json:"value"`
		Partition *int32          `json:"partition"`
		Headers   items[headerV2] `json:"headers"`
	}] `json:"records"`
	KeySchema     string `json:"key_schema"`
	KeySchemaID   int    `json:"key_schema_id"`
	ValueSchema   string `json:"value_schema"`
	ValueSchemaID int    `json:"value_schema_id"`
}

// consumedFields is embedded in a record to write.
type consumedFields struct{}

// tolerates lets a client write a record as a consumer has returned it.
func (consumedFields) tolerates(field string) bool { return field == "topic" || field == "offset" }

// headerV2 is a record header, as in Strimzi's bridge.
type headerV2 struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// offsetV2 describes where a record was written, or why it was not.
type offsetV2 struct {
	Partition *int32  `json:"partition"`
	Offset    *int64  `json:"offset"`
	Code      *int    `json:"error_code"`
	Error     *string `json:"error"`
}

func (c *call) produceV2() error {
	contentType, _, err := mime.ParseMediaType(c.r.Header.Get("Content-Type"))
	format, known := formats[strings.TrimSuffix(strings.TrimPrefix(contentType, "application/vnd.kafka."), ".v2+json")]
	if err != nil || !known {
		return httpapi.NewError(http.StatusUnsupportedMediaType, "unknown Content-Type: use application/vnd.kafka.FORMAT.v2+json, where FORMAT is binary, json, avro, jsonschema or protobuf")
	}
	if !c.accepts(v2Type) {
		return httpapi.NewError(http.StatusNotAcceptable, "HTTP 406 Not Acceptable")
	}
	if err := c.checkNoRecordParameters(); err != nil {
		return err
	}
	partition := int32(-1)
	if c.r.PathValue("partition") != "" {
		if partition, err = c.number("partition"); err != nil {
			return err
		}
	}
	request := new(produceRequestV2)
	if err := c.decode(request); err != nil {
		return err
	}
	if len(request.Records) == 0 {
		return httpapi.NewError(http.StatusUnprocessableEntity, "the request has no records")
	}
	key, err := c.schemaV2(format, true, request.KeySchema, request.KeySchemaID)
	if err != nil {
		return err
	}
	value, err := c.schemaV2(format, false, request.ValueSchema, request.ValueSchemaID)
	if err != nil {
		return err
	}
	if schemaTypes[format] != "" {
		for _, r := range request.Records {
			if key == nil && !isNull(r.Key) {
				return httpapi.NewError(codeNoKeySchema, "the request has keys, but no key_schema or key_schema_id")
			}
			if value == nil && !isNull(r.Value) {
				return httpapi.NewError(codeNoValueSchema, "the request has values, but no value_schema or value_schema_id")
			}
		}
	}
	w := c.creatingWriter(c.r.PathValue("topic"))
	records, pending := make([]*kgo.Record, len(request.Records)), make([]func() error, len(request.Records))
	for i, r := range request.Records {
		record := &kgo.Record{Topic: w.topic, Partition: partition}
		records[i] = record
		if r.Partition != nil {
			record.Partition = *r.Partition
		}
		for _, h := range r.Headers {
			record.Headers = append(record.Headers, kgo.RecordHeader{Key: h.Key, Value: h.Value})
		}
		record.Key, err = c.encodeV2(format, key, r.Key)
		if err == nil {
			record.Value, err = c.encodeV2(format, value, r.Value)
		}
		if err == nil && record.Partition < -1 {
			err = httpapi.Errorf(40402, "invalid partition %d: use 0 or more", record.Partition)
		}
		if err != nil {
			failed := err
			pending[i] = func() error { return failed }
			continue
		}
		pending[i] = w.write(record)
	}
	return c.replyProduced(records, pending, key, value)
}

// replyProduced waits for the result of each record and sends the response.
func (c *call) replyProduced(records []*kgo.Record, pending []func() error, key, value *registered) error {
	status, offsets := http.StatusOK, make([]offsetV2, len(records))
	for i, wait := range pending {
		err := explainV2(wait())
		if err == nil {
			offsets[i] = offsetV2{Partition: &records[i].Partition, Offset: &records[i].Offset}
			continue
		}
		e := explain(err)
		if e.Code == 40401 || e.Code == 40402 && c.r.PathValue("partition") != "" { // all records have this error
			return e
		}
		if e.Status() == http.StatusForbidden {
			status = e.Status()
		}
		offsets[i] = offsetV2{Code: &e.Code, Error: &e.Message}
	}
	answer := object{"offsets": offsets, "key_schema_id": nil, "value_schema_id": nil}
	if key != nil {
		answer["key_schema_id"] = key.ID
	}
	if value != nil {
		answer["value_schema_id"] = value.ID
	}
	reply(c.w, status, v2Type, answer)
	return nil
}

// schemaV2 returns the schema for the keys or values in a request, or nil if the request names no schema.
func (c *call) schemaV2(format string, key bool, text string, id int) (*registered, error) {
	switch {
	case schemaTypes[format] == "" || text == "" && id == 0:
		return nil, nil
	case id != 0: // the ID takes precedence over the schema text
		return c.findSchema(c.r.PathValue("topic"), key, &content{ID: id})
	}
	return c.findSchema(c.r.PathValue("topic"), key, &content{Type: format, Schema: text})
}

// encodeV2 returns the bytes for a key or value.
func (c *call) encodeV2(format string, s *registered, data json.RawMessage) ([]byte, error) {
	switch {
	case isNull(data):
		return nil, nil
	case s != nil:
		return c.encodeWith(s, data)
	}
	return encodePlain(format, data)
}
