package kafka

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/textfile"
	"github.com/gregor-broker/gregor/metadata"
)

// readPlan reads what --export printed: topic, partition and offset, with the group in front if there were several groups.
// The first row decides the format of all rows, so that a row with a comma too many cannot count as another group's row.
func readPlan(file string, groups []string) (plan, error) {
	text, err := textfile.Bytes(file)
	if err != nil {
		return nil, &exception{"java.lang.RuntimeException", err.Error()}
	}
	r := csv.NewReader(bytes.NewReader(text))
	r.FieldsPerRecord, r.TrimLeadingSpace = -1, true
	rows, err := r.ReadAll()
	if err != nil {
		return nil, &exception{"java.lang.RuntimeException", file + ": " + err.Error()}
	}
	out, oneGroup, format := plan{}, false, "topic,partition,offset (with one --group) nor group,topic,partition,offset"
	for i, row := range rows {
		if row = withoutTrailingEmpty(row); len(row) == 0 {
			continue
		}
		if len(out) == 0 {
			oneGroup = len(row) == 3 && len(groups) == 1
		}
		if oneGroup {
			row = append([]string{groups[0]}, row...)
		}
		if problem := out.addRow(row, format); problem != "" {
			return nil, &exception{"java.lang.RuntimeException", fmt.Sprintf("%s: row %d %s", file, i+1, problem)}
		}
		if format = "topic,partition,offset like the first row"; !oneGroup {
			format = "group," + format
		}
	}
	return out, nil
}

// addRow adds a row with a group, a topic, a partition and an offset. It returns what is wrong with an invalid row.
func (p plan) addRow(row []string, format string) (problem string) {
	const malformed = "is not %s; separate the fields by commas"
	if len(row) != 4 {
		return fmt.Sprintf(malformed, format)
	}
	partition, partitionErr := strconv.ParseInt(strings.TrimSpace(row[2]), 10, 32)
	offset, offsetErr := strconv.ParseInt(strings.TrimSpace(row[3]), 10, 64)
	if partitionErr != nil || offsetErr != nil || partition < 0 || metadata.NameProblem(row[1]) != "" {
		return fmt.Sprintf(malformed, format)
	}
	const earliest = -2 // as in ListOffsets; like any offset before the log, it resets to the start
	if offset < 0 && offset != earliest {
		return "has a negative offset; write 0 for the start of the log"
	}
	tp := topicPartition(row[1], int32(partition))
	if earlier, ok := p[row[0]][tp]; ok && earlier != offset {
		return "has a second offset for " + tp.String()
	}
	if p[row[0]] == nil {
		p[row[0]] = map[cli.TopicPartition]int64{}
	}
	p[row[0]][tp] = offset
	return ""
}
