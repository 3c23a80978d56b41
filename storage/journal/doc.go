// Package journal makes the short tails of many logs durable with one disk write. Appends and reads do not know of it, and only
// recovery reads it. design/storage.md has the rules.
//
// One goroutine at a time writes a round, with BeginRound, AddTail and EndRound. The release of a full file has a goroutine of its
// own. A start calls FindMark, Summarize, Summary.Read and TakeOver, and a clean shutdown calls Retire. The journal sees a log only as
// a [Tail] and a [Log].
package journal
