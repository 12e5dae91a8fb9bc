package syntax

// The values of Error.Code that the engine sets, with PostgreSQL's names.
const (
	FeatureNotSupported       = "0A000"
	CardinalityViolation      = "21000"
	DataException             = "22000"
	NumericValueOutOfRange    = "22003"
	InvalidDatetimeFormat     = "22007"
	DatetimeFieldOverflow     = "22008"
	SubstringError            = "22011"
	DivisionByZero            = "22012"
	InvalidArgumentForPower   = "2201F"
	InvalidRowCount           = "2201W"
	CharacterNotInRepertoire  = "22021"
	InvalidParameterValue     = "22023"
	InvalidTextRepresentation = "22P02"
	InvalidBinaryFormat       = "22P03"
	ReadOnlyTransaction       = "25006"
	AmbiguousColumn           = "42702"
	UndefinedColumn           = "42703"
	UndefinedObject           = "42704"
	GroupingError             = "42803"
	DatatypeMismatch          = "42804"
	CannotCoerce              = "42846"
	UndefinedFunction         = "42883"
	UndefinedTable            = "42P01"
	UndefinedParameter        = "42P02"
)
