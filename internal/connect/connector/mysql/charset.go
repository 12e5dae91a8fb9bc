package mysql

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// The binary log stores strings in their column's character set. Nearly all databases use UTF-8 or a single-byte
// character set. For a single-byte set, the connector asks the server to convert all 256 characters once. For other
// sets, it asks the server to convert each string.

// charset is a character set.
type charset struct {
	name    string
	longest int // the length of the longest character in bytes
}

// binaryCollation is the collation of columns that have no character set.
const binaryCollation = 63

// decoder converts a string to UTF-8.
type decoder func(text string) (string, error)

func (c *catalog) readCharsets(ctx context.Context) error {
	// In MariaDB, a collation can belong to several character sets. It has a separate ID for each, and only the table
	// collation_character_set_applicability lists those IDs.
	rows, err := query(ctx, c.db, `SELECT id, s.character_set_name, maxlen FROM information_schema.collation_character_set_applicability
		JOIN information_schema.character_sets s USING (character_set_name)`)
	if hasNumber(err, unknownColumn) {
		rows, err = query(ctx, c.db, `SELECT id, s.character_set_name, maxlen FROM information_schema.collations JOIN information_schema.character_sets s USING (character_set_name)`)
	}
	c.charsets = map[uint64]charset{}
	for _, r := range rows {
		id, _ := strconv.ParseUint(r[0], 10, 64)
		longest, _ := strconv.Atoi(r[2])
		c.charsets[id] = charset{r[1], longest}
	}
	return err
}

// decoder returns the decoder for strings with the given collation, or nil if they are already UTF-8.
func (c *catalog) decoder(ctx context.Context, collation uint64) (decoder, error) {
	set, ok := c.charsets[collation]
	switch {
	case !ok:
		return nil, fmt.Errorf("unknown collation ID %d", collation)
	case strings.HasPrefix(set.name, "utf8") || set.name == "ascii" || set.name == "binary":
		return nil, nil
	case c.decoders[set.name] != nil:
		return c.decoders[set.name], nil
	}
	convert := func(text string) (string, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
		defer cancel()
		rows, err := query(ctx, c.db, fmt.Sprintf("SELECT CONVERT(_%s X'%x' USING utf8mb4)", set.name, text))
		if err != nil {
			return "", err
		}
		return rows[0][0], nil
	}
	if set.longest > 1 {
		c.decoders[set.name] = convert
		return convert, nil
	}
	var bytes [256]byte
	for i := range bytes {
		bytes[i] = byte(i)
	}
	converted, err := convert(string(bytes[:]))
	if err != nil {
		return nil, err
	}
	characters := []rune(converted)
	if len(characters) != len(bytes) {
		return nil, errors.New("the database cannot convert strings from " + set.name + " to UTF-8")
	}
	c.decoders[set.name] = func(text string) (string, error) {
		var b strings.Builder
		for i := range len(text) {
			b.WriteRune(characters[text[i]])
		}
		return b.String(), nil
	}
	return c.decoders[set.name], nil
}

// decodeAll converts strings to UTF-8 in place.
func (c *catalog) decodeAll(ctx context.Context, collation uint64, texts []string) error {
	decode, err := c.decoder(ctx, collation)
	if decode == nil {
		return err
	}
	for i := range texts {
		if texts[i], err = decode(texts[i]); err != nil {
			return err
		}
	}
	return nil
}
