package apply

import (
	"cmp"
	"fmt"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/admin"
)

// The sources of a broker's configs that a plan can change.
const (
	ownSource     = "DYNAMIC_BROKER_CONFIG"
	defaultSource = "DYNAMIC_DEFAULT_BROKER_CONFIG"
)

// inheritance is what topics inherit on one broker, after the changes that are planned so far.
type inheritance struct {
	of        admin.Resource
	configs   map[string]admin.Config
	planned   map[string]stored // by source; a nil value resets a key
	inherited stored            // the lossKeys
}

// readInheritances returns one for each broker. After an error, some are missing.
func (s *state) readInheritances() (all []*inheritance, _ error) {
	cluster, failure := s.described()
	for _, b := range cluster.Brokers {
		if b.Fenced {
			failure = cmp.Or(failure, fmt.Errorf("broker %d is down", b.ID))
			continue
		}
		of := admin.BrokerResource(b.ID)
		configs, err := s.configsByKey(of)
		if err != nil {
			failure = cmp.Or(failure, err)
			continue
		}
		h := &inheritance{of: of, configs: configs, planned: map[string]stored{ownSource: {}, defaultSource: {}}}
		h.resolve()
		all = append(all, h)
	}
	return all, failure
}

// change takes note of changes to a resource, if they concern this broker.
func (h *inheritance) change(of admin.Resource, changes []admin.ConfigChange) {
	source := defaultSource
	if of == h.of {
		source = ownSource
	} else if of != admin.AllBrokers {
		return
	}
	for _, c := range changes {
		h.planned[source][c.Key] = c.Value
	}
	h.resolve()
}

func (h *inheritance) resolve() {
	h.inherited = stored{}
	for _, key := range lossKeys {
		h.inherited[key] = h.value(key)
	}
}

// value returns what a topic inherits for a key.
func (h *inheritance) value(key string) *string {
	k := config.TopicKey(key)
	for _, synonym := range k.Synonyms {
		if text := h.brokerValue(synonym.Name); text != nil {
			return new(k.Canonical(config.Convert(key, synonym.Name, *text)))
		}
	}
	return new(k.Default)
}

func (h *inheritance) brokerValue(key string) *string {
	for _, source := range []string{ownSource, defaultSource, "STATIC_BROKER_CONFIG", "DEFAULT_CONFIG"} {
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
