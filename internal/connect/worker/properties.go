package worker

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
	"github.com/gregorhq/gregor/internal/service/kit"
)

// settings are the keys of a worker's properties file that have an effect, with their defaults.
var settings = connect.Config{
	"group.id":             "connect-cluster",
	"config.storage.topic": "connect-configs", "offset.storage.topic": "connect-offsets", "status.storage.topic": "connect-status",
	"offset.storage.partitions": "25", "status.storage.partitions": "5", "config.storage.replication.factor": "0",
	"offset.flush.interval.ms": "10000", "scheduled.rebalance.max.delay.ms": "30000", "session.timeout.ms": "10000", "heartbeat.interval.ms": "3000",
	"exactly.once.source.support": "enabled", "listeners": "http://127.0.0.1:8083", "plugin.path": "",
	"rest.advertised.host.name": "", "rest.advertised.port": "", "consumer.client.rack": "", host.StateSetting: "",
	"key.converter": "org.apache.kafka.connect.json.JsonConverter", "key.converter.schemas.enable": "false",
	"value.converter": "org.apache.kafka.connect.json.JsonConverter", "value.converter.schemas.enable": "false",
	"header.converter": "org.apache.kafka.connect.storage.SimpleHeaderConverter",
}

// ParseOptions returns the options that a Kafka Connect properties file describes, and the REST API's listen address.
// It skips the keys that configure the cluster connection. ignored contains the keys that have no effect.
func ParseOptions(file map[string]string) (o Options, listen string, ignored []string, err error) {
	config := maps.Clone(settings)
	for _, converter := range []string{"key.converter", "value.converter"} {
		if file[converter] != "" { // if the file sets a converter, schemas.enable defaults to true, as in Kafka Connect
			delete(config, converter+".schemas.enable")
		}
	}
	for key, value := range file {
		_, known := settings[key]
		known = known || strings.Contains(key, ".converter.") || strings.HasPrefix(key, "config.providers")
		connection := key == "bootstrap.servers" || strings.HasPrefix(key, "security.") || strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "ssl.")
		if known {
			config[key] = value
		} else if !connection {
			ignored = append(ignored, key)
		}
	}
	slices.Sort(ignored)
	if config, err = kit.ProvideAll(config, func(string) bool { return true }); err != nil {
		return o, "", nil, err
	}
	for key, ifUnset := range settings {
		if strings.Trim(ifUnset, "0123456789") == "" && ifUnset != "" {
			if reason := checkOption(connect.Option{Type: connect.IntOption}, config[key]); reason != "" {
				return o, "", nil, fmt.Errorf("invalid value %q for %s: %s", config[key], key, reason)
			}
		}
	}
	o = Options{
		Group: config["group.id"], ConfigTopic: config["config.storage.topic"], OffsetTopic: config["offset.storage.topic"], StatusTopic: config["status.storage.topic"],
		OffsetPartitions: int32(config.Int("offset.storage.partitions")), StatusPartitions: int32(config.Int("status.storage.partitions")),
		Replication: int16(config.Int("config.storage.replication.factor")), CommitInterval: config.Milliseconds("offset.flush.interval.ms"),
		RebalanceDelay: config.Milliseconds("scheduled.rebalance.max.delay.ms"),
		SessionTimeout: config.Milliseconds("session.timeout.ms"), HeartbeatInterval: max(config.Milliseconds("heartbeat.interval.ms"), 100*time.Millisecond),
		Rack: strings.TrimSpace(config["consumer.client.rack"]), PluginPath: config.List("plugin.path"), Defaults: map[string]string{},
		StateDir: strings.TrimSpace(config[host.StateSetting]),
	}
	for key, value := range config {
		if strings.HasSuffix(key, ".converter") || strings.Contains(key, ".converter.") {
			o.Defaults[key] = value
		}
	}
	switch support := strings.ToLower(config["exactly.once.source.support"]); support {
	case "enabled", "preparing":
		o.ExactlyOnce = true
	case "disabled":
	default:
		return o, "", nil, fmt.Errorf("invalid value %q for exactly.once.source.support: use enabled or disabled", support)
	}
	o.ProviderSettings = maps.Clone(config)
	maps.DeleteFunc(o.ProviderSettings, func(key, _ string) bool { return !strings.HasPrefix(key, "config.providers") })
	if o.Providers, err = Providers(o.ProviderSettings); err != nil {
		return o, "", nil, err
	}
	if listen, err = listener(config["listeners"]); err != nil {
		return o, "", nil, err
	}
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return o, "", nil, fmt.Errorf("invalid address %q in listeners: %w", listen, err)
	}
	o.URL = "http://" + net.JoinHostPort(cmp.Or(config["rest.advertised.host.name"], host, "127.0.0.1"), cmp.Or(config["rest.advertised.port"], port))
	return o, listen, ignored, nil
}

// listener returns the address of the first listener.
func listener(list string) (string, error) {
	first, _, _ := strings.Cut(list, ",")
	u, err := url.Parse(strings.TrimSpace(first))
	if err != nil || u.Host == "" || !strings.EqualFold(u.Scheme, "http") {
		return "", fmt.Errorf("invalid listener %q: use http://HOST:PORT", first)
	}
	return u.Host, nil
}
