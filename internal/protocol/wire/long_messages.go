package wire

import (
	"math"
	"reflect"
	"strings"
)

// keptOfMessage is how much of its start and of its end a shortened error message keeps. The cause is often at the end.
const keptOfMessage = 500

// shortenMessages shortens the error messages in a response that are too long for the protocol, because they quote a long value.
func shortenMessages(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		shortenMessages(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			shortenMessages(v.Index(i))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if strings.HasSuffix(field.Name, "ErrorMessage") {
				shortenMessage(value)
			} else if field.IsExported() {
				shortenMessages(value)
			}
		}
	}
}

func shortenMessage(field reflect.Value) {
	if long, _ := field.Interface().(*string); long != nil && len(*long) > math.MaxInt16 {
		text := *long
		short := strings.ToValidUTF8(text[:keptOfMessage]+" … "+text[len(text)-keptOfMessage:], "")
		field.Set(reflect.ValueOf(&short))
	}
}
