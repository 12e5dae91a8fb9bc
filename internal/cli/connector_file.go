package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"github.com/gregorhq/gregor/internal/config"
)

// readConnector reads a connector configuration from a file. In a JSON file, the configuration may be nested in a
// "config" field, as in REST API requests.
func readConnector(in io.Reader, file string) (map[string]string, error) {
	if file != "-" {
		opened, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		defer opened.Close()
		in = opened
	}
	text, err := io.ReadAll(in)
	if err != nil {
		return nil, err
	}
	read := map[string]string{}
	if strings.HasPrefix(strings.TrimSpace(string(text)), "{") {
		var parsed map[string]any
		if err := json.Unmarshal(text, &parsed); err != nil {
			return nil, fmt.Errorf("%s: invalid JSON: %w", file, err)
		}
		if inner, ok := parsed["config"].(map[string]any); ok {
			if inner["name"] == nil {
				inner["name"] = parsed["name"]
			}
			parsed = inner
		}
		for key, value := range parsed {
			switch value := value.(type) {
			case nil:
			case string:
				read[key] = strings.Trim(value, "\n")
			case bool:
				read[key] = strconv.FormatBool(value)
			case float64:
				read[key] = strconv.FormatFloat(value, 'f', -1, 64)
			default:
				return nil, fmt.Errorf("%s: the value of %q must be a string", file, key)
			}
		}
	} else if read, err = config.ParseProperties(string(text)); err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	return read, nil
}
