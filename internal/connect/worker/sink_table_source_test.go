package worker

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregorhq/gregor/connect"
	"github.com/gregorhq/gregor/internal/connect/host"
)

func TestSourcesThatSpoilUpsertsAreNamed(t *testing.T) {
	const (
		sound  = "value.converter=Avro value.converter.ignore.default.for.nullables=true "
		unwrap = "transforms=u transforms.u.type=ExtractNewRecordState "
		none   = "[]"
	)
	for settings, want := range map[string]string{
		sound + unwrap:                    none,
		sound + "skipped.operations=none": none,
		unwrap:                            "no schemas",
		sound + unwrap + "skipped.operations=none":  "drops the truncations",
		sound + "unavailable.value.placeholder=own": "overwrites large values",
		"value.converter=Avro":                      "set value.converter.ignore.default.for.nullables=true",
		"":                                          "set value.converter.replace.null.with.default=false",
		"value.converter.replace.null.with.default=false": none,
	} {
		source, o := connect.Config{}, Options{Defaults: map[string]string{
			"value.converter": "JsonConverter", "value.converter.schemas.enable": "false"}}
		for setting := range strings.FieldsSeq(settings) {
			name, value, _ := strings.Cut(setting, "=")
			source[name] = value
		}
		if got := fmt.Sprint(o.sourceWarnings("shop", source, nil, host.TableStatus{NullableDefault: "n"})); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", settings, got, want)
		}
	}
}
