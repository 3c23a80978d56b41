// Package cleaner decides which compacted log is cleaned next, and which of its records stay. The [Cleaner] owns the threads, and sees
// a log only as a [Log]. An [OffsetMap] and a [Filter] work on batches, and [Notes] are what the cleaner remembers of a log. The log
// itself reads and replaces its segments.
package cleaner
