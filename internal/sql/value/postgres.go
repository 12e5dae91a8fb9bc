package value

// PostgreSQL has several types for some of the kinds. Only statements of the PostgreSQL port have them. The values stay as they are:
// an int4 is a BIGINT that whatever makes it has checked.
var (
	Int2     = Type{Kind: Bigint, OID: 21}
	Int4     = Type{Kind: Bigint, OID: 23}
	Name     = Type{Kind: String, OID: 19}
	Varchar  = Type{Kind: String, OID: 1043} // its Precision is its length, or 0
	JSONText = Type{Kind: JSON, OID: 114}    // json, which keeps its spelling, unlike jsonb
	Interval = Type{Kind: Bytes, OID: 1186}  // see pgvalue.Interval
)

// MicrosDigits is the number of digits that PostgreSQL's times have after their seconds.
const MicrosDigits = 6

// PostgresTypes has the types that a statement can name, by their names in PostgreSQL's catalog.
var PostgresTypes = map[string]Type{
	"bool": Of(Boolean), "int2": Int2, "int4": Int4, "int8": Of(Bigint), "numeric": Of(Decimal), "float4": Float, "float8": Of(Double),
	"text": Of(String), "varchar": Varchar, "name": Name, "bytea": Of(Bytes), "json": JSONText, "jsonb": Of(JSON),
	"date": Of(Date), "time": Of(Time), "timestamp": Of(Timestamp), "timestamptz": Of(TimestampLTZ), "interval": Interval,
}

// Bare returns the type without a length or a precision.
func (t Type) Bare() Type {
	if t.Kind == Array {
		t.Item = new(t.Item.Bare())
	}
	t.Precision, t.Scale, t.HasDigits, t.Digits = 0, 0, false, 0
	return t
}
