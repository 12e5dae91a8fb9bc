package schema

// Definition returns the text of a type, for use in another schema. defined has the full names that this schema has defined already.
// The text only refers to those, and Definition adds the others.
func (t *avroType) Definition(defined map[string]bool) string {
	p := &avroPrinter{own: map[avroName]bool{}}
	t.claimNames(defined, p.own)
	p.print(t, "")
	return string(p.b)
}

func (t *avroType) claimNames(defined map[string]bool, own map[avroName]bool) {
	if name := t.Name(); defined[name] {
		return
	} else if name != "" {
		defined[name], own[t.name] = true, true
	}
	for _, inner := range t.types {
		inner.claimNames(defined, own)
	}
	for _, f := range t.fields {
		f.typ.claimNames(defined, own)
	}
}
