package telemetry

import (
	"cmp"
	"errors"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// Clients push an OpenTelemetry MetricsData message. This file reads the few fields that are needed directly from the
// wire format. Decoding into generated types would allocate many times the size of a hostile message.

// The field numbers in opentelemetry/proto/metrics/v1/metrics.proto and common/v1/common.proto.
const (
	dataResourceMetrics, resourceScopeMetrics, scopeMetrics = 1, 2, 2
	metricName, metricGauge, metricSum                      = 1, 5, 7
	dataPoints, sumIsMonotonic                              = 1, 3
	pointDouble, pointInt, pointAttributes                  = 4, 6, 7
	attributeKey, attributeValue                            = 1, 2
	valueString, valueInt                                   = 1, 3
)

// ErrMalformed means that a client has pushed something other than OpenTelemetry metrics.
var ErrMalformed = errors.New("the metrics are not a valid OpenTelemetry message")

const (
	// maxSamples limits the number of values that the node keeps for one client.
	maxSamples = 2000
	// Samples with a longer name or longer attributes are dropped.
	maxName, maxAttributes = 200, 500
)

// Sample is the value of one metric.
type Sample struct {
	Name       string
	Attributes string // such as "partition=3,topic=orders"
	Counter    bool
	Value      float64
}

// decoder reads Protocol Buffers messages.
type decoder struct {
	plan    *Plan
	samples []Sample
	failed  bool
}

// field is a field of a message. Depending on its type, either bytes or number is set.
type field struct {
	bytes  []byte
	number uint64
}

// fields returns each occurrence of a field in a message.
func (d *decoder) fields(message []byte, want protowire.Number) iter.Seq[field] {
	return func(yield func(field) bool) {
		for len(message) > 0 && !d.failed {
			number, kind, tag := protowire.ConsumeTag(message)
			var f field
			size := -1
			switch {
			case tag < 0:
			case kind == protowire.BytesType:
				f.bytes, size = protowire.ConsumeBytes(message[tag:])
			case kind == protowire.VarintType:
				f.number, size = protowire.ConsumeVarint(message[tag:])
			case kind == protowire.Fixed64Type:
				f.number, size = protowire.ConsumeFixed64(message[tag:])
			case kind == protowire.Fixed32Type:
				_, size = protowire.ConsumeFixed32(message[tag:])
			}
			if d.failed = size < 0; d.failed || number == want && !yield(f) {
				return
			}
			message = message[tag+size:]
		}
	}
}

// last returns the value of a field that is not repeated.
func (d *decoder) last(message []byte, want protowire.Number) (last field, found bool) {
	for f := range d.fields(message, want) {
		last, found = f, true
	}
	return last, found
}

// decode returns the gauges and sums that the node requested from the client, sorted and without duplicates.
func decode(data []byte, plan *Plan) ([]Sample, error) {
	d := decoder{plan: plan}
	for resource := range d.fields(data, dataResourceMetrics) {
		for scope := range d.fields(resource.bytes, resourceScopeMetrics) {
			for metric := range d.fields(scope.bytes, scopeMetrics) {
				d.metric(metric.bytes)
			}
		}
	}
	if d.failed {
		return nil, ErrMalformed
	}
	compare := func(a, b Sample) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Attributes, b.Attributes))
	}
	slices.SortStableFunc(d.samples, compare)
	return slices.Clone(slices.CompactFunc(d.samples, func(a, b Sample) bool { return compare(a, b) == 0 })), nil
}

func (d *decoder) metric(message []byte) {
	name, _ := d.last(message, metricName)
	if len(name.bytes) > maxName || !utf8.Valid(name.bytes) || !d.plan.wants(string(name.bytes)) {
		return
	}
	sample := Sample{Name: string(name.bytes)}
	values, isSum := d.last(message, metricSum)
	if isSum {
		monotonic, _ := d.last(values.bytes, sumIsMonotonic)
		sample.Counter = monotonic.number != 0
	} else {
		values, _ = d.last(message, metricGauge)
	}
	for point := range d.fields(values.bytes, dataPoints) {
		if len(d.samples) >= maxSamples {
			return
		}
		value, isDouble := d.last(point.bytes, pointDouble)
		if sample.Value = math.Float64frombits(value.number); !isDouble {
			value, _ = d.last(point.bytes, pointInt)
			sample.Value = float64(int64(value.number))
		}
		var ok bool
		if sample.Attributes, ok = d.attributes(point.bytes); ok {
			d.samples = append(d.samples, sample)
		}
	}
}

// attributes returns a data point's attributes as text. ok is false if they are too long or not UTF-8.
func (d *decoder) attributes(point []byte) (text string, ok bool) {
	var pairs []string
	size := 0
	for attribute := range d.fields(point, pointAttributes) {
		key, _ := d.last(attribute.bytes, attributeKey)
		wrapped, _ := d.last(attribute.bytes, attributeValue)
		value, _ := d.last(wrapped.bytes, valueString)
		if n, isInt := d.last(wrapped.bytes, valueInt); isInt {
			value.bytes = strconv.AppendInt(nil, int64(n.number), 10)
		}
		if size += len(key.bytes) + len(value.bytes) + len("=,"); size > maxAttributes {
			return "", false
		}
		pairs = append(pairs, string(key.bytes)+"="+string(value.bytes))
	}
	slices.Sort(pairs)
	text = strings.Join(pairs, ",")
	return text, utf8.ValidString(text)
}
