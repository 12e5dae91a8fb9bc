package debezium

import (
	"crypto/md5"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha3"
	"crypto/sha512"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf16"

	"github.com/gregorhq/gregor/connect"
)

// mask is an option that hides values, or parts of them.
type mask struct {
	kind    maskKind
	option  string // the option's name without the salt, for messages
	columns []*regexp.Regexp
	chars   int // for asterisks and truncated

	newHash    func() hash.Hash
	salt       string
	serialized bool // the first version of the option hashes Java's serialization of a string
}

// maskKind is what a mask does. If several masks match a column, the one that hides most applies, which is the first
// kind.
type maskKind int

const (
	asterisks maskKind = iota
	hashed
	truncated
)

// hashes has the algorithms by their names in Java.
var hashes = map[string]func() hash.Hash{
	"MD5": md5.New, "SHA": sha1.New, "SHA1": sha1.New, "SHA-1": sha1.New, "SHA-224": sha256.New224, "SHA-256": sha256.New, "SHA256": sha256.New,
	"SHA-384": sha512.New384, "SHA-512": sha512.New, "SHA512": sha512.New, "SHA-512/224": sha512.New512_224, "SHA-512/256": sha512.New512_256,
	"SHA3-224": func() hash.Hash { return sha3.New224() }, "SHA3-256": func() hash.Hash { return sha3.New256() },
	"SHA3-384": func() hash.Hash { return sha3.New384() }, "SHA3-512": func() hash.Hash { return sha3.New512() },
}

var maskOption = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^column\.(?:(mask\.with|truncate\.to)\.(\d{1,9})\.chars|mask\.hash\.(v2\.)?([^.]+)\.with\.salt\.(.+))$`)
})

// parseMask returns the mask that an option defines, or nil if the option is about something else.
func parseMask(config connect.Config, option string) (m *mask, err error) {
	if !strings.HasPrefix(option, "column.mask.") && !strings.HasPrefix(option, "column.truncate.") {
		return nil, nil
	}
	parts := maskOption().FindStringSubmatch(option)
	if parts == nil {
		return nil, errors.New("invalid option name: use column.mask.with.N.chars, column.mask.hash.v2.ALGORITHM.with.salt.SALT or column.truncate.to.N.chars")
	}
	m = &mask{option: withoutSalt(option)}
	m.chars, _ = strconv.Atoi(parts[2])
	switch parts[1] {
	case "mask.with":
		if m.chars > 1<<20 {
			return nil, fmt.Errorf("a mask of %d characters does not fit in a record; use a smaller number", m.chars)
		}
	case "truncate.to":
		m.kind = truncated
	default:
		m.kind, m.newHash, m.salt, m.serialized = hashed, hashes[strings.ToUpper(parts[4])], parts[5], parts[3] == ""
		if m.newHash == nil {
			return nil, fmt.Errorf("unknown hash algorithm %q: use one of %s", parts[4], strings.Join(slices.Sorted(maps.Keys(hashes)), ", "))
		}
	}
	m.columns, err = compileList(config[option])
	return m, err
}

func withoutSalt(option string) string {
	if name, _, ok := strings.Cut(option, ".salt."); ok {
		return name + ".salt.*"
	}
	return option
}

// parseMasks returns all masks, in the order in which they take precedence.
func parseMasks(config connect.Config) (all []*mask, err error) {
	for _, option := range slices.Sorted(maps.Keys(config)) {
		m, err := parseMask(config, option)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", withoutSalt(option), err)
		}
		if m != nil {
			all = append(all, m)
		}
	}
	slices.SortStableFunc(all, func(a, b *mask) int {
		if a.kind != b.kind {
			return int(a.kind - b.kind)
		}
		return a.chars - b.chars
	})
	return all, nil
}

// apply returns the schema of a masked column, and a function that masks its values, including nil. The function is nil
// if the mask changes nothing. length is the most characters that the column can hold, or 0 if there is no limit.
//
// Debezium leaves a column unchanged if it is not a string, and never masks keys. Both would expose data.
func (m *mask) apply(s *connect.Schema, length int, inKey bool) (*connect.Schema, func(any) any, error) {
	if s.Type == connect.TypeArray {
		items, change, err := m.apply(s.Items, length, inKey)
		s, change = forItems(s, items, change)
		return s, change, err
	}
	masked := &connect.Schema{Type: s.Type, Optional: s.Optional, Parameters: map[string]string{"masked": "true"}}
	var change func(any) any
	switch {
	case m.kind == truncated && (s.Type != connect.TypeString && (s.Type != connect.TypeBytes || s.Name != "") || length > 0 && length <= m.chars):
		return s, nil, nil
	case m.kind != truncated && s.Type != connect.TypeString:
		return nil, nil, fmt.Errorf("%s matches the column, which is not a string; add the column to column.text.list to mask its text, or to column.exclude.list", m.option)
	case inKey && m.kind != hashed:
		return nil, nil, fmt.Errorf("%s matches the column, which is part of the key, so different rows would get the same key; hash the column instead, or choose another key with message.key.columns", m.option)
	case m.kind == truncated:
		masked.Parameters, change = map[string]string{"truncateLength": strconv.Itoa(m.chars)}, m.truncate
	case m.kind == asterisks:
		stars := any(strings.Repeat("*", m.chars))
		change = func(any) any { return stars }
	default:
		if inKey {
			length = 0 // short hashes would collide
		}
		change = func(value any) any { return m.hash(value, length) }
	}
	if s.Default != nil {
		masked.Default = change(s.Default)
	}
	return masked, change, nil
}

// truncate counts characters as Java does, in UTF-16, but does not split one.
func (m *mask) truncate(value any) any {
	switch v := value.(type) {
	case []byte:
		return v[:min(len(v), m.chars)]
	case string:
		units := 0
		for i, r := range v {
			if units += utf16.RuneLen(r); units > m.chars {
				return v[:i]
			}
		}
	}
	return value
}

func (m *mask) hash(value any, length int) any {
	text, ok := value.(string)
	if !ok {
		return nil
	}
	data := []byte(m.salt)
	if m.serialized {
		data = appendJavaString(data, text)
	} else {
		data = append(data, text...)
	}
	h := m.newHash()
	h.Write(data)
	digest := hex.EncodeToString(h.Sum(nil))
	if length > 0 && length < len(digest) {
		return digest[:length]
	}
	return digest
}

// appendJavaString appends what Java's ObjectOutputStream writes for a string: a header, a tag, a length, and each
// UTF-16 unit in one to three bytes.
func appendJavaString(b []byte, s string) []byte {
	var text []byte
	for _, u := range utf16.Encode([]rune(s)) {
		switch {
		case u > 0 && u < 0x80:
			text = append(text, byte(u))
		case u < 0x800:
			text = append(text, 0xc0|byte(u>>6), 0x80|byte(u&0x3f))
		default:
			text = append(text, 0xe0|byte(u>>12), 0x80|byte(u>>6&0x3f), 0x80|byte(u&0x3f))
		}
	}
	b = append(b, 0xac, 0xed, 0, 5)
	if len(text) > 0xffff {
		return append(binary.BigEndian.AppendUint64(append(b, 0x7c), uint64(len(text))), text...)
	}
	return append(binary.BigEndian.AppendUint16(append(b, 0x74), uint16(len(text))), text...)
}
