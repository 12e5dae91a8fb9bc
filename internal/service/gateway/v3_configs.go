package gateway

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/service/admin"
	"github.com/gregorhq/gregor/internal/service/httpapi"
)

// configured is the resource whose configs a request reads or changes: the topic or broker named in the URL path, or
// all brokers.
type configured struct {
	of   admin.Resource
	kind string
	path []string
	own  object // JSON fields that are specific to this kind of resource
}

func (c *call) configured() (configured, error) {
	if topic := c.r.PathValue("topic"); topic != "" {
		return configured{admin.TopicResource(topic), "TopicConfig", []string{"topics", topic, "configs"}, object{"topic_name": topic}}, nil
	}
	if c.r.PathValue("broker") == "" {
		return configured{admin.AllBrokers, "ClusterConfig", []string{"broker-configs"}, object{"config_type": "BROKER"}}, nil
	}
	broker, err := c.broker()
	return configured{admin.BrokerResource(broker.ID), "BrokerConfig", []string{"brokers", c.r.PathValue("broker"), "configs"}, object{"broker_id": broker.ID}}, err
}

func (c *call) configResource(of configured, config admin.Config) object {
	synonyms := []object{}
	for _, s := range config.Synonyms {
		synonyms = append(synonyms, object{"name": s.Key, "value": s.Value, "source": s.Source})
	}
	o := object{"name": config.Key, "value": config.Value, "is_default": config.Source == "default", "is_read_only": config.ReadOnly, "is_sensitive": config.Sensitive,
		"source": config.KafkaSource, "synonyms": synonyms}
	for name, value := range of.own { // any order
		o[name] = value
	}
	return c.resource(of.kind, o, append(slices.Clone(of.path), config.Key)...)
}

func (c *call) listConfigs() error {
	of, err := c.configured()
	if err != nil {
		return err
	}
	configs, err := c.brokers.Configs(c.r.Context(), of.of)
	if err != nil {
		return err
	}
	return c.list(of.kind, each(configs, func(config admin.Config) object { return c.configResource(of, config) }))
}

func (c *call) getConfig() error {
	of, err := c.configured()
	if err != nil {
		return err
	}
	configs, err := c.brokers.Configs(c.r.Context(), of.of)
	if err != nil {
		return err
	}
	name := c.r.PathValue("name")
	i := slices.IndexFunc(configs, func(config admin.Config) bool { return config.Key == name })
	if i < 0 {
		return httpapi.Errorf(http.StatusNotFound, "Config %s cannot be found.", name)
	}
	c.reply(http.StatusOK, c.configResource(of, configs[i]))
	return nil
}

// change alters the configs of the resource named in the URL path.
func (c *call) change(changes []admin.ConfigChange, dryRun bool) error {
	of, err := c.configured()
	if err == nil {
		err = c.brokers.AlterConfigs(c.r.Context(), of.of, changes, dryRun)
	}
	if err == nil {
		c.w.WriteHeader(http.StatusNoContent)
	}
	return err
}

// newConfig is a config in a request. Without a value, it returns to its default.
type newConfig struct {
	Name  string  `json:"name"`
	Value *string `json:"value"`
}

// tolerates lets a client send a config as the gateway has returned it.
func (newConfig) tolerates(field string) bool {
	return slices.Contains(describing, field) || strings.HasPrefix(field, "is_") ||
		slices.Contains([]string{"source", "synonyms", "topic_name", "broker_id", "config_type"}, field)
}

func (c *call) putConfig() error {
	var request newConfig
	if err := c.decode(&request); err != nil {
		return err
	}
	return c.change([]admin.ConfigChange{{Key: c.r.PathValue("name"), Value: request.Value}}, false)
}

func (c *call) deleteConfig() error {
	return c.change([]admin.ConfigChange{{Key: c.r.PathValue("name")}}, false)
}

func (c *call) alterConfigs() error {
	var request struct {
		Data items[struct {
			newConfig
			Operation string `json:"operation"`
		}] `json:"data"`
		DryRun bool `json:"validate_only"`
	}
	if err := c.decode(&request); err != nil {
		return err
	}
	var changes []admin.ConfigChange
	for _, one := range request.Data {
		switch strings.ToUpper(one.Operation) {
		case "", "SET":
		case "DELETE":
			one.Value = nil
		default:
			return invalid(fmt.Errorf("unknown operation %q for %s: use SET or DELETE", one.Operation, one.Name))
		}
		changes = append(changes, admin.ConfigChange{Key: one.Name, Value: one.Value})
	}
	return c.change(changes, request.DryRun)
}
