package main

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// show formats a request or response on one line, omitting fields that have their default value.
func show(message any) string {
	v := reflect.ValueOf(message)
	if !v.IsValid() || v.IsNil() {
		return "the connection was closed"
	}
	var out strings.Builder
	if r, ok := message.(kmsg.Request); ok {
		fmt.Fprintf(&out, "%s v%d ", kmsg.NameForKey(r.Key()), r.GetVersion())
	}
	showValue(&out, v.Elem())
	text := out.String()
	if len(text) > 1500 {
		text = text[:1500] + "…"
	}
	return text
}

func showValue(out *strings.Builder, v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		defaults := reflect.New(v.Type())
		if d, ok := defaults.Interface().(interface{ Default() }); ok {
			d.Default()
		}
		out.WriteByte('{')
		first := true
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if f.Name == "Version" || f.Name == "UnknownTags" || reflect.DeepEqual(v.Field(i).Interface(), defaults.Elem().Field(i).Interface()) {
				continue
			}
			if !first {
				out.WriteByte(' ')
			}
			first = false
			out.WriteString(f.Name + ":")
			showValue(out, v.Field(i))
		}
		out.WriteByte('}')
	case reflect.Pointer:
		if v.IsNil() {
			out.WriteString("null")
			return
		}
		showValue(out, v.Elem())
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			fmt.Fprintf(out, "%x", v.Interface())
			return
		}
		out.WriteByte('[')
		for i := range v.Len() {
			if i > 0 {
				out.WriteByte(' ')
			}
			showValue(out, v.Index(i))
		}
		out.WriteByte(']')
	case reflect.Array:
		fmt.Fprintf(out, "%x", v.Interface())
	case reflect.String:
		fmt.Fprintf(out, "%q", v.String())
	default:
		fmt.Fprint(out, v.Interface())
	}
}
