package auth

import (
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode/utf16"
)

// keywords are the attributes that Java writes by name. Java writes all other attributes as object identifiers.
var keywords = map[string]string{
	"2.5.4.3":                    "CN",
	"2.5.4.6":                    "C",
	"2.5.4.7":                    "L",
	"2.5.4.8":                    "ST",
	"2.5.4.9":                    "STREET",
	"2.5.4.10":                   "O",
	"2.5.4.11":                   "OU",
	"0.9.2342.19200300.100.1.1":  "UID",
	"0.9.2342.19200300.100.1.25": "DC",
}

type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// relativeNameSET is a relative distinguished name. Package asn1 treats a type as a set if its name ends in SET.
type relativeNameSET []attribute

// DistinguishedName formats a certificate's subject like Java's X500Principal.getName, which is the form used in Kafka
// ACLs. It differs from package pkix's format in the order and names of the attributes. The argument is the RawSubject
// field of an x509.Certificate.
func DistinguishedName(rawSubject []byte) (string, error) {
	var subject []relativeNameSET
	if rest, err := asn1.Unmarshal(rawSubject, &subject); err != nil {
		return "", fmt.Errorf("invalid certificate subject: %w", err)
	} else if len(rest) > 0 {
		return "", errors.New("invalid certificate subject: trailing data")
	}
	var b strings.Builder
	for i := len(subject) - 1; i >= 0; i-- {
		for j, a := range subject[i] {
			if j > 0 {
				b.WriteByte('+')
			} else if b.Len() > 0 {
				b.WriteByte(',')
			}
			writeAttribute(&b, a)
		}
	}
	return b.String(), nil
}

func writeAttribute(b *strings.Builder, a attribute) {
	name := a.Type.String()
	value, isText := attributeText(a.Value)
	keyword, known := keywords[name]
	if known {
		name = keyword
	}
	b.WriteString(name + "=")
	if !known || !isText {
		b.WriteString("#" + hex.EncodeToString(a.Value.FullBytes))
		return
	}
	start := len(value) - len(strings.TrimLeft(value, " \r"))
	end := len(strings.TrimRight(value, " \r"))
	for i, c := range value {
		if c == 0 {
			b.WriteString(`\00`)
			continue
		}
		if i < start || i >= end || strings.ContainsRune(`,=+<>#;"\`, c) {
			b.WriteByte('\\')
		}
		b.WriteRune(c)
	}
}

// attributeText returns the value as a string, or false if the value is not of a string type.
func attributeText(v asn1.RawValue) (string, bool) {
	if v.Class != asn1.ClassUniversal || v.IsCompound {
		return "", false
	}
	switch v.Tag {
	case asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagIA5String, asn1.TagGeneralString:
		return string(v.Bytes), true
	case asn1.TagT61String: // Latin-1 in practice
		text := make([]rune, len(v.Bytes))
		for i, c := range v.Bytes {
			text[i] = rune(c)
		}
		return string(text), true
	case asn1.TagBMPString:
		text := make([]uint16, len(v.Bytes)/2)
		for i := range text {
			text[i] = uint16(v.Bytes[2*i])<<8 | uint16(v.Bytes[2*i+1])
		}
		return string(utf16.Decode(text)), true
	}
	return "", false
}
