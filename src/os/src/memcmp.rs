//! `memcmp` and `bcmp` for musl on x86-64. musl's versions compare byte by byte, and every lookup by a name uses them.
//!
//! They are linked and tested in the same way as those of `memmove.rs`.

// SAFETY: the function keeps the C calling convention, and reads only the `len` bytes at `left` and at `right`.
#![allow(unsafe_code)]

std::arch::global_asm!(
    ".pushsection .text.ottla_memcmp,\"ax\",@progbits",
    ".p2align 6",
    ".globl ottla_memcmp",
    ".type ottla_memcmp,@function",
    ".if {replaces_musl}",
    ".globl memcmp, bcmp",
    ".type memcmp,@function",
    ".type bcmp,@function",
    "memcmp:",
    "bcmp:",
    ".endif",
    // rdi: left, rsi: right, rdx: len.
    "ottla_memcmp:",
    ".cfi_startproc",
    "cmp rdx, 8",
    "jb .Lcompare_below_8",
    // rdx counts the bytes before the last word, which may overlap the one before it.
    "sub rdx, 8",
    ".Lcompare_word:",
    "mov rax, [rdi]",
    "mov rcx, [rsi]",
    "cmp rax, rcx",
    "jne .Lcompare_order",
    "add rdi, 8",
    "add rsi, 8",
    "sub rdx, 8",
    "ja .Lcompare_word",
    "mov rax, [rdi + rdx]",
    "mov rcx, [rsi + rdx]",
    // The first byte decides, so it must be the most significant one.
    ".Lcompare_order:",
    "bswap rax",
    "bswap rcx",
    "cmp rax, rcx",
    "seta al",
    "movzx eax, al",
    "sbb eax, 0",
    "ret",
    ".Lcompare_below_8:",
    "cmp edx, 4",
    "jb .Lcompare_below_4",
    "mov eax, [rdi]",
    "mov ecx, [rsi]",
    "cmp eax, ecx",
    "jne .Lcompare_order",
    "mov eax, [rdi + rdx - 4]",
    "mov ecx, [rsi + rdx - 4]",
    "jmp .Lcompare_order",
    ".Lcompare_below_4:",
    "xor eax, eax",
    ".Lcompare_byte:",
    "sub edx, 1",
    "jb .Lcompare_return",
    "movzx eax, byte ptr [rdi]",
    "movzx ecx, byte ptr [rsi]",
    "inc rdi",
    "inc rsi",
    "sub eax, ecx",
    "jz .Lcompare_byte",
    ".Lcompare_return:",
    "ret",
    ".cfi_endproc",
    ".size ottla_memcmp, . - ottla_memcmp",
    ".popsection",
    replaces_musl = const cfg!(target_env = "musl") as u8,
);

#[cfg(test)]
mod tests {
    unsafe extern "C" {
        fn ottla_memcmp(left: *const u8, right: *const u8, len: usize) -> i32;
    }

    fn compare(left: &[u8], right: &[u8]) -> i32 {
        assert_eq!(left.len(), right.len());
        // SAFETY: both slices have this length.
        unsafe { ottla_memcmp(left.as_ptr(), right.as_ptr(), left.len()) }.signum()
    }

    #[test]
    fn the_first_difference_within_the_length_decides() {
        assert_eq!(compare(&[], &[]), 0);
        for len in 0..70 {
            for equal in 0..=len {
                // The bytes before the start and after the first difference suggest the opposite order.
                let (mut low, mut high) = ([0xff; 100], [0; 100]);
                for at in 9..9 + equal {
                    (low[at], high[at]) = (at as u8, at as u8);
                }
                (low[9 + equal], high[9 + equal]) = (0x7f, 0x80);
                let (low, high) = (&low[9..9 + len], &high[9..9 + len]);
                let expected = if equal == len { (0, 0) } else { (-1, 1) };
                assert_eq!((compare(low, high), compare(high, low)), expected, "{equal} of {len} bytes are equal");
            }
        }
    }
}
