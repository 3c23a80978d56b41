package registry

import "fmt"

// Code is an error_code, by which clients tell errors apart. Its first three digits are
// the status of HTTP.
type Code int

// The codes that Confluent's registry documents.
const (
	SubjectNotFound       Code = 40401
	VersionNotFound       Code = 40402
	SchemaNotFound        Code = 40403
	SubjectSoftDeleted    Code = 40404
	SubjectNotSoftDeleted Code = 40405
	VersionSoftDeleted    Code = 40406
	VersionNotSoftDeleted Code = 40407
	LevelNotConfigured    Code = 40408
	ModeNotConfigured     Code = 40409
	Incompatible          Code = 40901
	InvalidSchema         Code = 42201
	InvalidVersion        Code = 42202
	InvalidLevel          Code = 42203
	InvalidMode           Code = 42204
	NotPermitted          Code = 42205
	ReferenceExists       Code = 42206
	InvalidSubject        Code = 42208
	SchemaTooLarge        Code = 42209
	InvalidRuleSet        Code = 42210
	ContextNotEmpty       Code = 42211

	KeyNotFound       Code = 40470
	KeyNotSoftDeleted Code = 40471
	KeySoftDeleted    Code = 40472
	KeyExists         Code = 40971
	InvalidKey        Code = 42271
	KeyInUse          Code = 42272
)

// Status is the status of HTTP that goes with a code.
func (c Code) Status() int {
	if c >= 1000 {
		return int(c / 100)
	}
	return int(c)
}

// Error is the response to a client whose request fails.
type Error struct {
	Code    Code
	Message string
}

func (e *Error) Error() string { return e.Message }

func reject(code Code, format string, args ...any) error {
	return &Error{code, fmt.Sprintf(format, args...)}
}
