package mongodb

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/gregorhq/gregor/internal/connect/convert"
)

// deepest is how deeply the server lets documents and arrays nest. Far beyond this, it rejects a whole request.
const deepest = 180

var errTooDeep = fmt.Errorf("it is nested more than %d levels deep", deepest)

// check returns an error if BSON cannot hold a value. The server stores invalid UTF-8, but most clients cannot read it.
func check(value any, depth int) error {
	if depth > deepest {
		return errTooDeep
	}
	switch v := value.(type) {
	case string:
		return convert.CheckUTF8(v)
	case bson.D:
		for _, e := range v {
			if strings.IndexByte(e.Key, 0) >= 0 || convert.CheckUTF8(e.Key) != nil {
				return fmt.Errorf("invalid field name %q: it must be UTF-8 text without NUL", e.Key)
			}
			if err := check(e.Value, depth+1); err != nil {
				return fmt.Errorf("%s: %w", e.Key, err)
			}
		}
	case bson.A:
		for _, item := range v {
			if err := check(item, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkReplacement returns an error if the driver would refuse a whole document, or if the server would change it.
func checkReplacement(document bson.D) error {
	if len(document) > 0 && strings.HasPrefix(document[0].Key, "$") {
		return fmt.Errorf("invalid document: its first field %q begins with a dollar sign", document[0].Key)
	}
	for _, e := range document {
		if t, ok := e.Value.(bson.Timestamp); ok && t.IsZero() && e.Key != "_id" {
			return fmt.Errorf("%s: the server would replace the empty timestamp with the current time", e.Key)
		}
	}
	return nil
}

// parseJSON parses MongoDB Extended JSON. On its own, the driver rounds long numbers, replaces invalid Unicode, and
// ignores text after the document.
func parseJSON(text []byte) (document bson.D, err error) {
	exact, inexact := exactJSON(text)
	if errors.Is(inexact, errTooDeep) {
		return nil, inexact
	}
	if inexact != nil { // the text may not be JSON at all, as in the key {user}:1
		exact = text
	}
	if err := bson.UnmarshalExtJSON(exact, false, &document); err != nil {
		return nil, fmt.Errorf("%w: %w", errNoFields, err)
	}
	if inexact != nil {
		return nil, inexact
	}
	if err := convert.CheckJSONText(text); err != nil {
		return nil, err
	}
	return document, nil
}

// exactJSON returns the text of a document in which the numbers that fit neither an int64 nor a float64 are decimals. It
// leaves other syntax errors to the driver.
func exactJSON(text []byte) (exact []byte, err error) {
	if !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		return text, nil
	}
	var name []byte // the last string, which is the name of the field unless that is an array
	copied, depth := 0, 0
	for i := 0; i < len(text); i++ {
		switch start, c := i, text[i]; {
		case c == '"':
			for i++; i < len(text) && text[i] != '"'; i++ {
				if text[i] == '\\' {
					i++
				}
			}
			name = text[start+1 : min(i, len(text))]
		case c == '{' || c == '[':
			if depth++; depth > deepest {
				return nil, fmt.Errorf("%.100s: %w", name, errTooDeep)
			}
		case c == '}' || c == ']':
			if depth--; depth == 0 && len(bytes.TrimSpace(text[i+1:])) > 0 {
				return nil, fmt.Errorf("the document is followed by %.40q", text[i+1:])
			}
		case c == '-' || '0' <= c && c <= '9':
			for i+1 < len(text) && strings.IndexByte("0123456789+-.eE", text[i+1]) >= 0 {
				i++
			}
			if number := text[start : i+1]; !fitsNumber(number) {
				if _, err := decimal(string(number)); err != nil {
					return nil, fmt.Errorf("%.100s: %w", name, err)
				}
				exact, copied = fmt.Appendf(append(exact, text[copied:start]...), `{"$numberDecimal":"%s"}`, number), i+1
			}
		}
	}
	if exact == nil {
		return text, nil
	}
	return append(exact, text[copied:]...), nil
}

// fitsNumber reports whether the driver parses a number without rounding it.
func fitsNumber(number []byte) bool {
	if len(number) <= 15 && !bytes.ContainsAny(number, "eE") {
		return true
	}
	_, err := strconv.ParseInt(string(number), 10, 64)
	return err == nil || convert.FitsFloat(string(number))
}
