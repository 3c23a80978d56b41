package testutil

// PrivateWords maps patterns of words that a Kafka user would not search for to what to write instead.
// The manual, the help texts, and the names and messages in the code are checked against it.
// Names of commands, flags and metrics are exempt.
var PrivateWords = map[string]string{
	`access control entr(y|ies)`:         "ACL",
	`rights|the right to`:                "permission",
	`in-sync sets?`:                      "ISR",
	`answer(s|ed|ing)?`:                  "response, respond",
	`refus(e|es|ed|ing|als?)`:            "reject, deny, fail",
	`ends? (the|a) start|the start ends`: "fails to start",
	`authorit(y|ies)`:                    "CA",
	`dead letters?`:                      "dead-letter queue, dead-letter record",
	`(go|goes|going|went) on`:            "continue",
	`(stands?|standing|stood) still`:     "stall",
	`anew`:                               "again",
	`troubles?`:                          "error, warning",
	`curves?`:                            "graph",
	`the switch`:                         "the cutover",
	`shadows?`:                           "mirror topic",
	`duty`:                               "link coordinator",
	`lanes?`:                             "worker of a log directory",
	`sentinel`:                           "failure detector",
	`patience`:                           "timeout",
	`decrees?`:                           "fenced write",
	`bequeath(s|ed)?`:                    "import",
	`doors?`:                             "login policy",
	`(no|every|some|any)body|whoever`:    "a noun that says who: a client, a user, an operator",
}
