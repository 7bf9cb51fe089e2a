topics:
  - name: prices
    records: [{key: lamp, value: seven}]
