package setup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gregorhq/gregor/internal/protocol/config"
	"github.com/gregorhq/gregor/internal/service/kit"
)

const providersPrefix, mechanismsKey = "config.providers.", "sasl.enabled.mechanisms"

// checked returns the valid settings, with their placeholders replaced. Its error has a line for each of the others, which begins
// with its source in from. Only a node's own configuration comes here, so no client can make it read a file.
func checked(raw config.Static, from map[string]string) (valid config.Static, notices []string, _ error) {
	var invalid []error
	valid = config.Static{}
	for _, key := range slices.Sorted(maps.Keys(raw)) {
		if listener, _ := config.SplitListenerKey(key); listener != "" && isControllerListener(config.Layers{Static: raw.Layer()}, listener) {
			notices = append(notices, "ignoring "+key+": nodes need no controller listener")
			continue
		}
		one, more, err := checkOne(raw, key)
		if err != nil {
			invalid = append(invalid, fmt.Errorf("%s%w", from[key], err))
			continue
		}
		maps.Copy(valid, one)
		notices = append(notices, more...)
	}
	if only, isSet := raw[mechanismsKey]; isSet && valid.UsesKerberos() { // Kafka's default then means what it says
		valid[mechanismsKey] = cmp.Or(valid[mechanismsKey], only)
	}
	return valid, append(notices, valid.OtherMeanings()...), errors.Join(invalid...)
}

// checkOne returns a setting as it applies, which is nothing for some defaults.
func checkOne(raw config.Static, key string) (one config.Static, notices []string, _ error) {
	value, err := provided(raw, key)
	if err != nil {
		return nil, nil, fmt.Errorf("%s: %w", key, err)
	}
	one = config.Static{key: value}.WithoutDefaults()
	notices, err = one.Check()
	switch {
	case err != nil && value != raw[key] && value != "": // the value may be a secret
		err = errors.New(strings.Replace(err.Error(), "value "+value, "value "+raw[key], 1))
	case err != nil && value != strings.Trim(value, `"'`):
		err = fmt.Errorf("%w; quotes are part of the value, so remove them", err)
	case err == nil && len(notices) == 0 && value == raw[key] && len(kit.ProviderNames(value)) > 0:
		notices = []string{"taking the placeholder in " + key + " as plain text: name its provider in config.providers"}
	}
	return one, notices, err
}

// provided returns the value of a key, with the placeholders of the providers in config.providers replaced.
func provided(raw config.Static, key string) (string, error) {
	_, own := config.SplitIssuerKey(key)
	names, k := kit.ProviderNames(raw[key]), config.StoredKey(own)
	if len(names) == 0 || k.Ignored || k.Type == config.Unknown {
		return raw[key], nil
	}
	for _, name := range names {
		if key == "delegation.token.secret.key" && !slices.Contains(config.SplitList(raw["config.providers"]), name) {
			return "", fmt.Errorf("anyone could sign tokens with the text of this placeholder: add %s to config.providers, and set %s%[1]s.class",
				name, providersPrefix)
		}
	}
	value, err := kit.Provided(raw, key)
	return strings.TrimSpace(value), err
}
