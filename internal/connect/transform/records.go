package transform

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dlclark/regexp2"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/convert"
)

func newFilter(*options) function {
	return func(*connect.Record) (*connect.Record, error) { return nil, nil }
}

func newDropHeaders(o *options) function {
	names := o.requiredList("headers")
	return func(r *connect.Record) (*connect.Record, error) {
		changed := *r
		changed.Headers = slices.DeleteFunc(slices.Clone(r.Headers), func(h connect.Header) bool { return slices.Contains(names, h.Name) })
		return &changed, nil
	}
}

func newInsertHeader(o *options) function {
	h := connect.Header{Name: o.required("header")}
	h.Schema, h.Value = convert.ParseText(o.required("value.literal"))
	return func(r *connect.Record) (*connect.Record, error) { return withHeaders(r, h), nil }
}

func withHeaders(r *connect.Record, headers ...connect.Header) *connect.Record {
	changed := *r
	changed.Headers = append(slices.Clip(r.Headers), headers...)
	return &changed
}

func newHasHeaderKey(o *options) predicate {
	name := o.required("name")
	return func(r *connect.Record) bool {
		return slices.ContainsFunc(r.Headers, func(h connect.Header) bool { return h.Name == name })
	}
}

// matchTimeout limits how long it may take to match one topic name against a regular expression.
const matchTimeout = time.Second

// wholeName compiles a regular expression that matches whole names. It uses regexp2, because Java's regular expressions
// allow lookahead and lookbehind, which package regexp does not support.
func wholeName(o *options, option, expression string) *regexp2.Regexp {
	// Check the expression on its own first. An invalid one such as a)|(b would become valid inside the group below.
	compiled, err := regexp2.Compile(expression, regexp2.None)
	if err == nil { // this fails if the expression ends inside a comment
		compiled, err = regexp2.Compile(`\A(?:`+expression+`)\z`, regexp2.None)
	}
	if err != nil {
		o.invalid(option, expression, err.Error())
		return nil
	}
	compiled.MatchTimeout = matchTimeout
	return compiled
}

func newTopicNameMatches(o *options) predicate {
	pattern := wholeName(o, "pattern", o.required("pattern"))
	matches := map[string]bool{}
	return func(r *connect.Record) bool {
		result, ok := matches[r.Topic]
		if !ok {
			result, _ = pattern.MatchString(r.Topic) // the only error is a timeout
			remember(matches, r.Topic, result)
		}
		return result
	}
}

// maxTopics is the number of topics for which a transformation caches the result of a regular expression.
const maxTopics = 1000

func remember[K comparable, V any](results map[K]V, key K, result V) {
	if len(results) >= maxTopics {
		clear(results)
	}
	results[key] = result
}

func newRegexRouter(o *options) function {
	pattern := wholeName(o, "regex", o.required("regex"))
	replacement, ok := o.lookup("replacement")
	if !ok {
		o.required("replacement")
	}
	return router(pattern, replacement)
}

// router returns a transformation that renames the topics that match a pattern.
func router(pattern *regexp2.Regexp, replacement string) function {
	topics := map[string]string{}
	return func(r *connect.Record) (*connect.Record, error) {
		topic, ok := topics[r.Topic]
		if !ok {
			match, err := pattern.FindStringMatch(r.Topic)
			if err != nil {
				return nil, err
			}
			topic = r.Topic
			if match != nil {
				if topic, err = expand(match, replacement); err != nil {
					return nil, err
				}
			}
			remember(topics, r.Topic, topic)
		}
		changed := *r
		changed.Topic = topic
		return &changed, nil
	}
}

// references matches the special sequences in a Java replacement string: \x stands for the character x, and $1 and
// ${name} stand for groups.
var references = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`\\(.)|\$\{(\w+)\}|\$(\d+)|[\\$]`)
})

// expand returns the replacement string with its group references expanded from match.
func expand(match *regexp2.Match, replacement string) (string, error) {
	var err error
	result := references().ReplaceAllStringFunc(replacement, func(reference string) string {
		parts := references().FindStringSubmatch(reference)
		var group *regexp2.Group
		rest := ""
		switch {
		case parts[1] != "":
			return parts[1]
		case parts[2] != "":
			group = match.GroupByName(parts[2])
		case parts[3] != "":
			// $12 means group 12. If there is no group 12, it means group 1 followed by the digit 2.
			for digits := parts[3]; group == nil && digits != ""; digits = digits[:len(digits)-1] {
				n, _ := strconv.Atoi(digits)
				group, rest = match.GroupByNumber(n), parts[3][len(digits):]
			}
		}
		if group == nil {
			err = fmt.Errorf("the replacement %q refers to a group that the regular expression does not have", replacement)
			return ""
		}
		return group.String() + rest
	})
	return result, err
}

func newTimestampRouter(o *options) function {
	topicFormat := o.text("topic.format", "${topic}-${timestamp}")
	format, err := parseDateFormat(o.text("timestamp.format", "yyyyMMdd"))
	if err != nil {
		o.invalid("timestamp.format", o.get("timestamp.format"), err.Error())
	}
	return func(r *connect.Record) (*connect.Record, error) {
		if r.Timestamp.IsZero() {
			return nil, fmt.Errorf("the record has no timestamp")
		}
		changed := *r
		changed.Topic = strings.NewReplacer("${topic}", r.Topic, "${timestamp}", format.format(r.Timestamp)).Replace(topicFormat)
		return &changed, nil
	}
}

func newValueToKey(o *options) function {
	names := o.requiredList("fields")
	withDefaults := o.defaults(part(true))
	schemas := derived{}
	return func(r *connect.Record) (*connect.Record, error) {
		s, m, err := fields(r.ValueSchema, r.Value)
		if err != nil {
			return nil, err
		}
		if s == nil {
			key := make(map[string]any, len(names))
			for _, name := range names {
				key[name] = m[name]
			}
			return part(true).set(r, nil, key), nil
		}
		schema, err := schemas.get(s.Schema, func(value *connect.Schema) (*connect.Schema, error) {
			key := make([]connect.Field, len(names))
			for i, name := range names {
				at := value.Field(name)
				if at < 0 {
					return nil, unknownField(name)
				}
				key[i] = value.Fields[at]
			}
			return withFields(&connect.Schema{Type: connect.TypeStruct}, key)
		})
		if err != nil {
			return nil, err
		}
		key := connect.NewStruct(schema)
		for i, name := range names {
			key.Values[i] = withDefaults.value(s, s.Schema.Field(name))
		}
		return part(true).set(r, schema, key), nil
	}
}
