package judge

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// Results are the cells of one broker.
type Results struct {
	Cells []Cell
	// SecondTrials has the cells that were played again because they were Doubtful.
	SecondTrials []Cell `json:",omitempty"`
}

// Missing returns those of the places that have no cell.
func (r Results) Missing(places []Place) (missing []Place) {
	cells := byPlace(r.Cells)
	for _, place := range places {
		if _, ok := cells[place]; !ok {
			missing = append(missing, place)
		}
	}
	return missing
}

// Load reads saved results. A file that does not exist has no cells.
func Load(file string) (r Results, err error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, fmt.Errorf("%s: %w", file, err)
	}
	return r, nil
}

// Save writes the results to a file, and creates the file's directory if necessary.
func (r Results) Save(file string) error {
	text, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o644)
}
