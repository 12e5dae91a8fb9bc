package schema

import "testing"

func TestConditionsThatNarrowAreIncompatible(t *testing.T) {
	const (
		isCard = `"if":{"properties":{"kind":{"const":"card"}}}`
		isAny  = `"if":{"properties":{"kind":{"enum":["card","cash"]}}}`
		isOne  = `"if":{"properties":{"kind":{"enum":["card"]}}}`
		number = `{"required":["number"]}`
		both   = `{"required":["number","expiry"]}`
	)
	for _, c := range []struct {
		wide, narrow string // keywords; the second schema accepts less data unless same is set
		same         bool
	}{
		{wide: ``, narrow: isCard + `,"then":` + number},
		{wide: ``, narrow: isCard + `,"else":` + number},
		{wide: ``, narrow: isCard + `,"then":false`},
		{wide: ``, narrow: `"allOf":[{` + isCard + `,"then":` + number + `}]`},
		{wide: isCard + `,"then":` + number, narrow: isCard + `,"then":` + both},
		{wide: isCard + `,"then":` + number, narrow: isCard + `,"then":` + number + `,"else":` + number},
		{wide: isOne + `,"then":` + number, narrow: isAny + `,"then":` + number},
		{wide: isAny + `,"else":` + number, narrow: isOne + `,"else":` + number},
		{wide: ``, narrow: `"dependentRequired":{"kind":["number"]}`},
		{wide: `"dependentRequired":{"kind":["number"]}`, narrow: `"dependentRequired":{"kind":["number","expiry"]}`},
		{wide: ``, narrow: `"dependentSchemas":{"kind":` + number + `}`},
		{wide: `"dependentSchemas":{"kind":` + number + `}`, narrow: `"dependentSchemas":{"kind":` + both + `}`},
		{wide: ``, narrow: `"dependencies":{"kind":` + number + `}`},
		{wide: ``, narrow: `"not":` + number},
		{wide: ``, narrow: isCard, same: true},
		{wide: ``, narrow: `"then":` + number, same: true},
		{wide: isCard + `,"then":` + number, narrow: `"then":` + number + `,` + isCard, same: true},
	} {
		for _, base := range []string{`"type":"object"`, `"type":["object","null"]`, `"title":"untyped"`} {
			build := func(keywords string) *Schema {
				if keywords != "" {
					keywords = "," + keywords
				}
				return parse(t, JSON, `{"$schema":"https://json-schema.org/draft/2020-12/schema","properties":{"a":{`+base+keywords+`}}}`)
			}
			for level, want := range map[Level]bool{"BACKWARD": c.same, "FORWARD": true} {
				if problems, err := Compare(build(c.wide), build(c.narrow), level, false); err != nil || (len(problems) == 0) != want {
					t.Errorf("%s from {%s} to {%s} with %s: %v %v", level, c.wide, c.narrow, base, problems, err)
				}
			}
		}
	}
}
