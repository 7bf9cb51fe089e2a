# Actions are pinned to commits. Dependabot moves each pin together with the version in its comment.
version: 2
updates:
  - package-ecosystem: github-actions
    # "/" stands for .github/workflows only.
    directories: ["/", "/.github/actions/*"]
    schedule:
      interval: monthly
    # A release that is broken or hijacked is usually withdrawn within days.
    cooldown:
      default-days: 7
    groups:
      actions:
        patterns: ["*"]
