package loss

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// The sources of a broker's configs, in order of precedence. A client can change the first two.
const (
	ownSource     = "DYNAMIC_BROKER_CONFIG"
	defaultSource = "DYNAMIC_DEFAULT_BROKER_CONFIG"
	staticSource  = "STATIC_BROKER_CONFIG"
	builtInSource = "DEFAULT_CONFIG"
)

// Inheritance is what topics inherit on one broker, after the changes that are planned so far.
type Inheritance struct {
	Of        admin.Resource
	Inherited Values // the Keys

	configs map[string]admin.Config
	planned map[string]Values // by source; a nil value resets a key
}

// ReadInheritances returns one for each broker. After an error, some are missing.
func ReadInheritances(ctx context.Context, client *admin.Client, brokers []admin.Broker) (all []*Inheritance, failure error) {
	for _, b := range brokers {
		if b.Fenced {
			failure = cmp.Or(failure, fmt.Errorf("broker %d is down", b.ID))
			continue
		}
		of := admin.BrokerResource(b.ID)
		configs, err := client.Configs(ctx, of)
		if err != nil {
			failure = cmp.Or(failure, err)
			continue
		}
		h := &Inheritance{Of: of, configs: map[string]admin.Config{}, planned: map[string]Values{ownSource: {}, defaultSource: {}}}
		for _, c := range configs {
			h.configs[c.Key] = c
		}
		h.resolve()
		all = append(all, h)
	}
	return all, failure
}

// Change takes note of changes to a resource, if they concern this broker.
func (h *Inheritance) Change(of admin.Resource, changes []admin.ConfigChange) {
	source := defaultSource
	if of == h.Of {
		source = ownSource
	} else if of != admin.AllBrokers {
		return
	}
	for _, c := range changes {
		h.planned[source][c.Key] = c.Value
	}
	h.resolve()
}

func (h *Inheritance) resolve() {
	h.Inherited = Values{}
	for _, key := range Keys {
		h.Inherited[key] = h.value(key)
	}
	isSet := func(s config.Synonym) bool {
		return h.brokerValue(s.Name, ownSource, defaultSource, staticSource) != nil
	}
	if !slices.ContainsFunc(config.TopicKey(retentionMs).Synonyms, isSet) {
		h.Inherited[fromArrival] = h.Inherited[retentionMs]
	}
}

// value returns what a topic inherits for a key.
func (h *Inheritance) value(key string) *string {
	k := config.TopicKey(key)
	for _, synonym := range k.Synonyms {
		if text := h.brokerValue(synonym.Name, ownSource, defaultSource, staticSource, builtInSource); text != nil {
			return new(k.Canonical(config.Convert(key, synonym.Name, *text)))
		}
	}
	return new(k.Default)
}

func (h *Inheritance) brokerValue(key string, sources ...string) *string {
	for _, source := range sources {
		text, changes := h.planned[source][key]
		for _, s := range h.configs[key].Synonyms {
			if !changes && s.Key == key && s.Source == source {
				text = s.Value
			}
		}
		if text != nil {
			return text
		}
	}
	return nil
}
