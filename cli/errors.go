package cli

import (
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Error is a rejection by the broker, with the same text as in Kafka's clients,
// because scripts search for that text.
type Error struct {
	Code    int16
	Message string
}

func (e *Error) Error() string { return e.Message }

// Is lets errors.Is find the code.
func (e *Error) Is(target error) bool {
	known, ok := target.(*kerr.Error)
	return ok && known.Code == e.Code
}

// Refusal returns the error in a response, or nil for code 0. If the broker sent no
// message, the error has Kafka's text for the code.
func Refusal(code int16, message *string) error {
	if code == 0 {
		return nil
	}
	e := &Error{Code: code}
	switch known := kerr.TypedErrorForCode(code); {
	case message != nil:
		e.Message = *message
	case texts[code] != "":
		e.Message = texts[code]
	case known != nil:
		e.Message = strings.TrimSuffix(known.Description, ".") + "."
	}
	return e
}

// Refused converts a franz-go error to the wording of Kafka's clients.
func Refused(err error) error {
	var known *kerr.Error
	if !errors.As(err, &known) {
		return err
	}
	if rejected, ok := errors.AsType[*rejectedRecord](err); ok {
		return Refusal(known.Code, &rejected.reason)
	}
	return Refusal(known.Code, nil)
}

// WithMessage gives an error with a Kafka code another message, unless the message is empty.
func WithMessage(err error, message string) error {
	if known, ok := errors.AsType[*Error](Refused(err)); ok && message != "" {
		return Refusal(known.Code, &message)
	}
	return Refused(err)
}

// Class is the name of the exception that Kafka's Java client throws for the error.
func (e *Error) Class() string {
	const pkg = "org.apache.kafka.common.errors."
	if name, ok := classes[e.Code]; ok {
		if strings.Contains(name, ".") {
			return name
		}
		return pkg + name
	}
	known := kerr.TypedErrorForCode(e.Code)
	if known == nil || known.Code != e.Code {
		return pkg + "UnknownServerException"
	}
	var name strings.Builder
	for word := range strings.SplitSeq(known.Message, "_") {
		name.WriteString(word[:1] + strings.ToLower(word[1:]))
	}
	return pkg + name.String() + "Exception"
}

// classes are the exceptions that are not called like their code.
var classes = map[int16]string{
	-1:  "UnknownServerException",
	2:   "CorruptRecordException",
	7:   "TimeoutException",
	10:  "RecordTooLargeException",
	11:  "ControllerMovedException",
	12:  "OffsetMetadataTooLarge",
	13:  "NetworkException",
	17:  "InvalidTopicException",
	18:  "RecordBatchTooLargeException",
	29:  "TopicAuthorizationException",
	30:  "GroupAuthorizationException",
	31:  "ClusterAuthorizationException",
	36:  "TopicExistsException",
	40:  "InvalidConfigurationException",
	45:  "OutOfOrderSequenceException",
	46:  "DuplicateSequenceException",
	49:  "InvalidPidMappingException",
	50:  "InvalidTxnTimeoutException",
	53:  "TransactionalIdAuthorizationException",
	56:  "KafkaStorageException",
	58:  "SaslAuthenticationException",
	61:  "DelegationTokenDisabledException",
	64:  "UnsupportedByAuthenticationException",
	65:  "DelegationTokenAuthorizationException",
	68:  "GroupNotEmptyException",
	87:  "org.apache.kafka.common.InvalidRecordException",
	97:  "PrincipalDeserializationException",
	106: "FetchSessionTopicIdException",
	128: "InvalidRegularExpression",
}

// texts are Kafka's where franz-go has others.
var texts = map[int16]string{
	24: "The group id is invalid.",
	87: "This record has failed the validation on broker and hence will be rejected.",
	29: "Topic authorization failed.",
	30: "Group authorization failed.",
	53: "Transactional Id authorization failed.",
	81: "The group has reached its maximum size.",
}
