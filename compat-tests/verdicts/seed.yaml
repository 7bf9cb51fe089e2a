# The topics that exist before a program starts. prepare.py creates the same on Apache Kafka.
topics:
  - name: orders
    records:
      - value: hello
  - name: events
    records:
      - value: hello
