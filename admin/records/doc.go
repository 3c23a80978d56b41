// Package records has the rules for records that the commands, the console, the doctor and the metrics share, so that a question has
// one answer wherever it is asked: where a key belongs, when two keys are equal, where a read ends, and what a lag is.
//
// The package only decides. Its callers send the requests, and say which option or field of a form resolves a rejection.
package records
