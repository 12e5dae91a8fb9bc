package manage

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/gregorhq/gregor/internal/base/textfile"
	"github.com/gregorhq/gregor/internal/protocol/config"
)

// readConnector reads a connector configuration from a file, or from in if the file is "-".
func readConnector(in io.Reader, file string) (map[string]string, error) {
	parse := func(data []byte) (map[string]string, error) { return parseConnector(file, data) }
	if file != "-" {
		return textfile.Read(file, parse)
	}
	data, err := textfile.ReadAll(in)
	if err != nil {
		return nil, err
	}
	return parse(data)
}

// yamlClass matches the line of a connector's class in YAML. Properties files allow that form too, but few use it.
var yamlClass = regexp.MustCompile(`(?m)^\s*(["']?connector\.class["']?: |kind: )`)

func parseConnector(file string, data []byte) (map[string]string, error) {
	text, err := textfile.DecodeLatin1(data)
	if err != nil {
		return nil, err
	}
	parse := connectorFromYAML
	switch extension := strings.ToLower(filepath.Ext(file)); {
	case extension == ".yaml" || extension == ".yml":
	case extension == ".json", strings.HasPrefix(strings.TrimSpace(text), "{"):
		parse = connectorFromJSON
	case extension == ".properties" || !yamlClass.MatchString(text):
		return config.ParseProperties(data)
	}
	if text, err = textfile.Decode(data); err != nil {
		return nil, err
	}
	return parse(text)
}

// connectorFromJSON accepts the options themselves, or nested in a "config" field, as in REST API requests.
func connectorFromJSON(text string) (map[string]string, error) {
	var fields, inner map[string]json.RawMessage
	if err := textfile.UnmarshalJSON([]byte(text), &fields); err != nil {
		return nil, fmt.Errorf("invalid JSON: %w", err)
	}
	if json.Unmarshal(fields["config"], &inner) == nil && inner != nil {
		if name := string(inner["name"]); (name == "" || name == "null") && fields["name"] != nil {
			inner["name"] = fields["name"]
		}
		fields = inner
	}
	read := map[string]string{}
	for key, raw := range fields {
		switch value := string(raw); value[0] {
		case 'n':
		case '"':
			_ = json.Unmarshal(raw, &value) // it has been parsed before
			read[key] = strings.Trim(value, "\n")
		case '{', '[':
			return nil, fmt.Errorf("the value of %q must be a string", key)
		default:
			if n, err := strconv.ParseFloat(value, 64); err == nil && strings.ContainsAny(value, ".eE") {
				value = strconv.FormatFloat(n, 'f', -1, 64) // 1e3 is valid for an integer option
			}
			read[key] = value
		}
	}
	return read, nil
}

// connectorFromYAML accepts the same forms as connectorFromJSON, and Strimzi's KafkaConnector resource. Values stay as
// they are written: 010 and 1.10 are not numbers to be normalized.
func connectorFromYAML(text string) (map[string]string, error) {
	var file struct {
		Config   map[string]yaml.Node
		Metadata struct{ Name yaml.Node }
		Spec     *struct {
			Class    yaml.Node
			TasksMax yaml.Node `yaml:"tasksMax"`
			Config   map[string]yaml.Node
		}
		Options map[string]yaml.Node `yaml:",inline"`
	}
	decoder := yaml.NewDecoder(strings.NewReader(text))
	if err := decoder.Decode(&file); err != nil && err != io.EOF {
		return nil, fmt.Errorf("invalid YAML: %s", strings.TrimPrefix(err.Error(), "yaml: "))
	}
	if more := any(nil); decoder.Decode(&more) != io.EOF && more != nil {
		return nil, errors.New("the file has more than one YAML document; give each connector its own file")
	}
	layers := []map[string]yaml.Node{file.Options}
	switch {
	case file.Spec != nil:
		layers = []map[string]yaml.Node{file.Spec.Config, {"name": file.Metadata.Name, "connector.class": file.Spec.Class, "tasks.max": file.Spec.TasksMax}}
	case file.Config != nil:
		layers = []map[string]yaml.Node{{"name": file.Options["name"]}, file.Config}
	}
	read := map[string]string{}
	for _, layer := range layers {
		for key, written := range layer {
			switch node := cmp.Or(written.Alias, &written); {
			case node.IsZero() || node.ShortTag() == "!!null":
			case node.Kind != yaml.ScalarNode:
				return nil, fmt.Errorf("line %d: the value of %q must be a string; separate the items of a list with commas", node.Line, key)
			default:
				read[key] = strings.Trim(node.Value, "\n")
			}
		}
	}
	return read, nil
}
