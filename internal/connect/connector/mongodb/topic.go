package mongodb

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/connect"
)

// topics chooses the topics for collections.
type topics struct {
	prefix, suffix, separator string
	names                     map[string]string // by collection, by database, or for "*"
	expressions               []topicExpression
}

// topicExpression maps all collections whose full name matches a regular expression to a topic. The topic name can
// contain variables.
type topicExpression struct {
	collections *regexp.Regexp
	topic       string
}

func newTopics(config connect.Config) (*topics, error) {
	t := &topics{prefix: config["topic.prefix"], suffix: config["topic.suffix"], separator: config["topic.separator"], names: map[string]string{}}
	if config["topic.namespace.map"] == "" {
		return t, nil
	}
	var pairs bson.D // unlike a map, it keeps the order
	if err := bson.UnmarshalExtJSON([]byte(config["topic.namespace.map"]), false, &pairs); err != nil {
		return nil, fmt.Errorf(`use an object such as {"shop.orders": "orders"}: %w`, err)
	}
	for _, p := range pairs {
		name, ok := p.Value.(string)
		if !ok {
			return nil, fmt.Errorf("the topic for %s is not a string", p.Key)
		}
		if expression, ok := strings.CutPrefix(p.Key, "/"); ok {
			compiled, err := regexp.Compile("^(?:" + expression + ")$")
			if err != nil {
				return nil, err
			}
			t.expressions = append(t.expressions, topicExpression{compiled, name})
		} else {
			t.names[p.Key] = name
		}
	}
	return t, nil
}

func checkTopics(text string) error {
	_, err := newTopics(connect.Config{"topic.namespace.map": text})
	return err
}

// join joins the names that are not empty.
func (t *topics) join(names ...string) string {
	var joined string
	for _, name := range names {
		if joined != "" && name != "" {
			joined += t.separator
		}
		joined += name
	}
	return joined
}

// of returns the topic for a collection. The collection is "" for changes to a whole database.
func (t *topics) of(database, collection string) string {
	return t.join(t.prefix, t.mapped(database, collection), t.suffix)
}

func (t *topics) mapped(database, collection string) string {
	name := database
	if collection != "" {
		name += "." + collection
	}
	if topic := t.names[name]; topic != "" {
		return topic
	}
	if topic := t.names[database]; topic != "" {
		return t.join(topic, collection)
	}
	for _, e := range t.expressions {
		if e.topic != "" && e.collections.MatchString(name) {
			before, after, both := "", "", ""
			if collection != "" {
				before, after, both = t.separator+collection, collection+t.separator, t.separator+collection+t.separator
			}
			return strings.NewReplacer(
				"{db}", database, "{sep}", t.separator, "{coll}", collection, "{sep_coll}", before, "{coll_sep}", after, "{sep_coll_sep}", both,
			).Replace(e.topic)
		}
	}
	return cmp.Or(t.names["*"], t.join(database, collection))
}
