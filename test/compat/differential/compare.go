package main

import (
	"bytes"
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregorhq/gregor/internal/protocol/record"
)

// fields is a response as a client sees it: the value of each field, keyed by its path. Array elements are identified
// by name, because Kafka does not define their order.
type fields map[string]string

// add adds a value to a path. If the path already has a different value, add keeps both. If the values are equal, add
// keeps only one: when a request lists the same item twice, a broker may answer that item either once or twice.
func (f fields) add(path, value string) {
	const and = " and "
	if old, ok := f[path]; ok {
		values := append(strings.Split(old, and), value)
		slices.Sort(values)
		value = strings.Join(slices.Compact(values), and)
	}
	f[path] = value
}

// identities are the fields that identify an array element.
var identities = []string{"Topic", "TopicID", "Name", "Group", "GroupID", "Key", "APIKey", "ApiKey", "ResourceType", "ResourceName", "ConfigName", "Feature", "NodeID",
	"Partition", "MemberID", "ProducerID", "ReplicaID"}

// ignored are fields whose values are expected to differ.
var ignored = map[string]bool{"Version": true, "UnknownTags": true, "ThrottleMillis": true, "Port": true, "Dir": true, "TotalBytes": true, "UsableBytes": true,
	"ClusterID": true, "ReplicaDirectoryID": true, "Documentation": true}

func (s *state) fields(response kmsg.Response) fields {
	out := fields{}
	s.flatten(out, "", "", reflect.ValueOf(response).Elem())
	return out
}

func (s *state) flatten(out fields, path, name string, v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i).Name; !ignored[f] {
				s.flatten(out, strings.TrimPrefix(path+"."+f, "."), f, v.Field(i))
			}
		}
	case reflect.Slice:
		if v.Type().Elem().Kind() != reflect.Struct {
			out.add(path, s.scalar(name, v))
			return
		}
		for i := range v.Len() {
			id := s.identity(v.Index(i))
			if slices.ContainsFunc(strings.Fields(id), foreignName.MatchString) {
				continue // the element belongs to another request sequence
			}
			if name == "Configs" && strings.Contains(path, "[BROKER") && !slices.Contains(brokerConfigs, id) {
				continue // the test compares only the broker configs that its requests use
			}
			partitions := v.Index(i).FieldByName("Partitions")
			if partitions.IsValid() && partitions.Len() == 0 && !v.Index(i).FieldByName("ErrorCode").IsValid() {
				continue // without partitions, there is nothing to compare
			}
			present := "present"
			if state := v.Index(i).FieldByName("GroupState"); state.IsValid() {
				present += " " + state.String()
			}
			out.add(path+"["+id+"]", present)
			s.flatten(out, path+"["+id+"]", name, v.Index(i))
		}
	case reflect.Pointer:
		if v.IsNil() {
			out.add(path, "null")
			return
		}
		s.flatten(out, path, name, v.Elem())
	default:
		out.add(path, s.scalar(name, v))
	}
}

func (s *state) identity(v reflect.Value) string {
	var id []string
	for _, name := range identities {
		if f := v.FieldByName(name); f.IsValid() {
			if f.Kind() == reflect.Pointer && !f.IsNil() {
				f = f.Elem()
			}
			id = append(id, strings.Trim(s.scalar(name, f), `"`))
		}
	}
	return strings.Join(id, " ")
}

func (s *state) scalar(name string, v reflect.Value) string {
	switch x := v.Interface().(type) {
	case string:
		if name == "ErrorMessage" && !*texts {
			if x == "" || x == "NONE" {
				return "null"
			}
			return "text"
		}
		return fmt.Sprintf("%q", s.text(x))
	case [16]byte:
		return s.topicName(x)
	case []byte:
		if name == "RecordBatches" {
			return s.batches(x)
		}
		if x == nil {
			return "null"
		}
		return fmt.Sprintf("%q", x)
	case []string:
		x = slices.Clone(x)
		for i := range x {
			x[i] = s.text(x[i])
		}
		slices.Sort(x)
		return fmt.Sprintf("%q", x)
	case int64:
		if name == "ProducerID" {
			return s.producerName(x)
		}
		if since := x - s.base; since >= 0 && since < 100 {
			return fmt.Sprint("base+", since)
		}
		if age := time.Now().UnixMilli() - x; age > -3_600_000 && age < 60_000 {
			return "now"
		}
	case int32:
		if name == "SessionID" && x != 0 {
			return "session"
		}
	}
	if v.Kind() == reflect.Pointer && v.IsNil() {
		return "null"
	}
	return fmt.Sprint(v.Interface())
}

func (s *state) batches(data []byte) string {
	if data == nil {
		return "null"
	}
	var out bytes.Buffer
	_ = record.Split(data, func(b record.Batch) error { // like clients, ignore a partial batch at the end
		fmt.Fprintf(&out, "{offsets %d-%d epoch %d attributes %d producer %s/%d sequence %d count %d}", b.BaseOffset(), b.LastOffset(), b.LeaderEpoch(),
			b.Attributes(), s.producerName(b.Producer().ID), b.Producer().Epoch, b.BaseSequence(), b.Count())
		return nil
	})
	return out.String()
}

// difference is a field whose value differs between the two systems' responses.
type difference struct{ path, kafka, gregor, signature string }

// compare returns the differences. If only one system returned an array element, compare reports the element but not
// its fields.
func compare(api string, kafka, gregor fields) (all []difference) {
	for p, value := range kafka {
		if strings.HasSuffix(p, "ErrorCode") && value == "-1" {
			return nil // Kafka returns UNKNOWN_SERVER_ERROR after an unexpected exception, so there is nothing to compare
		}
	}
	if kafka["connection"] != gregor["connection"] {
		k, g := cmp.Or(kafka["connection"], "open"), cmp.Or(gregor["connection"], "open")
		return []difference{{"connection", k, g, signature(api, "connection", k, g)}}
	}
	paths := map[string]bool{}
	for p := range kafka {
		paths[p] = true
	}
	for p := range gregor {
		paths[p] = true
	}
	var missing []string
	sorted := make([]string, 0, len(paths))
	for p := range paths {
		sorted = append(sorted, p)
	}
	slices.Sort(sorted)
	for _, p := range sorted {
		k, inKafka := kafka[p]
		g, inGregor := gregor[p]
		if k == g && inKafka == inGregor {
			continue
		}
		if !inKafka {
			k = "missing"
		}
		if !inGregor {
			g = "missing"
		}
		if slices.ContainsFunc(missing, func(m string) bool { return strings.HasPrefix(p, m) }) {
			continue
		}
		if !inKafka || !inGregor {
			missing = append(missing, p+".")
		}
		all = append(all, difference{p, k, g, signature(api, p, k, g)})
	}
	return all
}

// signature classifies a difference. It omits which array element differs, except for configs
// and in ApiVersions responses.
func signature(api, from, kafka, gregor string) string {
	var path strings.Builder
	depth := 0
	for _, c := range from {
		if c == '[' {
			depth++
		}
		if depth == 0 {
			path.WriteRune(c)
		}
		if c == ']' {
			depth--
		}
	}
	key := ""
	if strings.Contains(from, "Configs[") || api == "ApiVersions" {
		key = from[strings.LastIndex(from, "[")+1:]
		key = " [" + strings.Split(key, "]")[0] + "]"
	}
	return fmt.Sprintf("%s %s%s: %s -> %s", api, path.String(), key, kafka, gregor)
}
