package expr

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/gregorhq/gregor/internal/sql/syntax"
	"github.com/gregorhq/gregor/internal/sql/value"
)

var encodingFunctions = map[string]function{
	"MD5":         digest(md5.New),
	"SHA1":        digest(sha1.New),
	"SHA224":      digest(sha256.New224),
	"SHA384":      digest(sha512.New384),
	"SHA512":      digest(sha512.New),
	"TO_BASE64":   ofContent(base64.StdEncoding.EncodeToString),
	"FROM_BASE64": simple(value.String, fromBase64, 1, value.String),
	"HEX":         {1, 1, hexadecimal},
	"URL_ENCODE":  simple(value.String, mapText(encodeURL), 1, value.String),
	"URL_DECODE":  simple(value.String, decodeURL, 1, value.String),
	"PARSE_URL":   {2, 3, parseURL},
}

// ofContent returns a function of the bytes of a STRING, or of BYTES.
func ofContent(f func([]byte) string) function {
	return function{1, 1, func(b *Binder, e Expr) *Expr {
		require(e.Args[0], e.Op, value.String, value.Bytes)
		return b.strictNode(e, value.String, mapText(func(content string) string { return f([]byte(content)) }))
	}}
}

func digest(newHash func() hash.Hash) function {
	return ofContent(func(content []byte) string {
		h := newHash()
		h.Write(content)
		return hex.EncodeToString(h.Sum(nil))
	})
}

func fromBase64(env *Env, args []value.Value) (value.Value, error) {
	content, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(args[0].Text(), "="))
	switch {
	case err != nil:
		return value.Value{}, errors.New("the text is not base64")
	case !utf8.Valid(content):
		return value.Value{}, errors.New("the decoded bytes are not UTF-8 text")
	}
	return env.text(string(content))
}

// hexadecimal writes a negative number in two's complement.
func hexadecimal(b *Binder, e Expr) *Expr {
	if !e.Args[0].Type.Kind.IsNumber() {
		return ofContent(func(content []byte) string { return fmt.Sprintf("%X", content) }).bind(b, e)
	}
	digits := func(env *Env, args []value.Value) (value.Value, error) {
		return env.text(fmt.Sprintf("%X", uint64(args[0].Int())))
	}
	return simple(value.String, digits, 1, value.Bigint).bind(b, e)
}

// formSpelling has the two characters in which HTML's forms, and so Java, differ from package url.
var formSpelling = strings.NewReplacer("%2A", "*", "~", "%7E")

func encodeURL(text string) string { return formSpelling.Replace(url.QueryEscape(text)) }

// decodeURL gives NULL for a wrong escape.
func decodeURL(env *Env, args []value.Value) (value.Value, error) {
	text, err := url.QueryUnescape(args[0].Text())
	if err != nil {
		return value.Value{}, nil
	}
	return env.text(strings.ToValidUTF8(text, string(utf8.RuneError)))
}

// urlSyntax names the parts as PARSE_URL does. Package url would decode them, and reject URLs that logs do have.
var urlSyntax = mustCompile(`(?s)^(?P<PROTOCOL>[A-Za-z][A-Za-z0-9+.-]*):` +
	`(?://(?P<AUTHORITY>(?:(?P<USERINFO>[^/?#]*)@)?(?P<HOST>\[[^/?#\]]*\]|[^/?#:]*)[^/?#]*))?` +
	`(?P<FILE>(?P<PATH>[^?#]*)(?:\?(?P<QUERY>[^#]*))?)(?:#(?P<REF>.*))?$`)

// parseURL gives NULL for text that is no URL, and for a part that it lacks. The third argument names a parameter of the query.
func parseURL(b *Binder, e Expr) *Expr {
	requireTexts(e)
	name := constantText(e.Args[1], "part")
	group := urlSyntax.SubexpIndex(name)
	if group < 0 || len(e.Args) > 2 && name != "QUERY" {
		panic(syntax.Errorf(e.Args[1].At, "a URL has no such part").
			Try("use one of %s; only the query has parameters", strings.Join(urlSyntax.SubexpNames()[1:], ", ")))
	}
	extract := urlSyntax.extractor(group)
	return b.strictNode(e, value.String, func(env *Env, args []value.Value) (value.Value, error) {
		part, err := extract(env, args)
		switch {
		case err != nil || part.IsNull():
			return value.Value{}, err
		case name == "PROTOCOL":
			return value.NewString(strings.ToLower(part.Text())), nil
		case len(args) == 2:
			return part, nil
		}
		prefix := args[2].Text() + "="
		for parameter := range strings.SplitSeq(part.Text(), "&") {
			if content, isFound := strings.CutPrefix(parameter, prefix); isFound {
				return env.text(strings.Clone(content))
			}
		}
		return value.Value{}, nil
	})
}
