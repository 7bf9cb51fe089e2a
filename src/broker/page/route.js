// The address of a view: #/SECTION, or #/SECTION/NAME, and a query with its filters.

export function current() {
  const [, section, name, query] = /^#?\/?([^/?]*)(?:\/([^?]*))?\??(.*)$/s.exec(location.hash) ?? [];
  return { section: section || "topics", name: name && decoded(name), query: new URLSearchParams(query) };
}

/** A name that somebody typed with a bare % stands for itself. @param {string} name */
function decoded(name) {
  try {
    return decodeURIComponent(name);
  } catch {
    return name;
  }
}

/** @param {string} section @param {string} [name] @param {Record<string, string>} [query] */
export function address(section, name, query = {}) {
  const filters = `${new URLSearchParams(query)}`;
  return `#/${section}${name === undefined ? "" : `/${encodeURIComponent(name)}`}${filters && `?${filters}`}`;
}

/**
 * Changes the query and the address bar, without a new view or a new step of the history. An empty value is left out.
 * @param {URLSearchParams} query @param {Record<string, string | number>} changes
 */
export function remember(query, changes) {
  // A table puts its order into the address without the view's query.
  const { section, name, query: shown } = current();
  for (const [key, value] of Object.entries(changes)) {
    for (const it of [query, shown]) {
      if (value === "") it.delete(key);
      else it.set(key, `${value}`);
    }
  }
  history.replaceState(null, "", address(section, name, Object.fromEntries(shown)));
}

/** A whole number of the query that is not negative. @param {URLSearchParams} query @param {string} key */
export function whole(query, key) {
  const text = query.get(key) ?? "";
  return /^\d{1,15}$/.test(text) ? Number(text) : undefined;
}
