package org.apache.kafka.common.utils;

import java.io.InputStream;
import java.nio.ByteBuffer;

/** Aiven's plugin 1.0.0 needs a class of this name, which Kafka 4.4.0 has moved. It reads a buffer more than once. */
public final class ByteBufferInputStream extends InputStream {
    private final ByteBuffer rest;

    public ByteBufferInputStream(ByteBuffer buffer) {
        rest = buffer.duplicate();
    }

    @Override
    public int read() {
        return rest.hasRemaining() ? rest.get() & 0xff : -1;
    }

    @Override
    public int read(byte[] into, int at, int most) {
        if (most > 0 && !rest.hasRemaining()) return -1;
        int count = Math.min(most, rest.remaining());
        rest.get(into, at, count);
        return count;
    }

    @Override
    public int available() {
        return rest.remaining();
    }
}
